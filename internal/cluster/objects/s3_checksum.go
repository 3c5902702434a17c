package objects

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"
)

// Each upload to S3 carries a signed checksum, which the server verifies. All servers support MD5, but it takes a tenth
// of a busy broker's processor time. CRC-32C is almost free, but a server that does not support it may ignore it
// without an error. So a store uses CRC-32C only after the server has rejected a wrong one, and only as long as each
// response confirms the checksum.
//
// An object is always uploaded with one request. The parts of a large commit are separate objects.

const (
	md5Header = "Content-Md5"
	crcHeader = "X-Amz-Checksum-Crc32c"
	// crcTrialMax limits the requests of TryCRC.
	crcTrialMax = 2 * time.Second
)

// TryCRC tests whether the server of s verifies CRC-32C, and if so, makes uploads use that instead of MD5. It takes
// three round trips, and does nothing unless s is on S3. After any failure, uploads keep using MD5.
func TryCRC(ctx context.Context, s Store) {
	bucket, ok := innermost(s).(*S3)
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, crcTrialMax)
	defer cancel()
	name := newCheckName()
	verified := bucket.verifiesCRC(ctx, name)
	bucket.usesCRC.Store(verified)
	_ = bucket.Delete(ctx, []string{name}) // A leftover is small, and all readers ignore it.
}

// verifiesCRC creates an object, first with a wrong checksum and then with the right one.
func (s *S3) verifiesCRC(ctx context.Context, name string) bool {
	content := []byte("checksum")
	header := http.Header{"If-None-Match": {"*"}}
	setCRC(header, []byte("other content"))
	_, err := s.upload(ctx, name, content, header)
	rejection, ok := errors.AsType[*serverError](err)
	if !ok || rejection.status != http.StatusBadRequest {
		return false
	}
	// Success shows that the checksum was the reason for the rejection, and that the rejected request left no object.
	setCRC(header, content)
	response, err := s.upload(ctx, name, content, header)
	return err == nil && response.Get(crcHeader) == header.Get(crcHeader)
}

func setMD5(header http.Header, data []byte) {
	header.Set(md5Header, contentMD5(data))
}

func setCRC(header http.Header, data []byte) {
	header.Set(crcHeader, contentCRC(data))
	header.Set("X-Amz-Sdk-Checksum-Algorithm", "CRC32C") // A bucket with Object Lock requires this or MD5.
}

// concernsChecksum reports whether err may be the response of a server that does not support CRC-32C.
func concernsChecksum(err error) bool {
	e, ok := errors.AsType[*serverError](err)
	if !ok {
		return false
	}
	text := strings.ToLower(e.Code + " " + e.Message)
	return e.status == http.StatusNotImplemented || strings.Contains(text, "checksum") || strings.Contains(text, "md5")
}
