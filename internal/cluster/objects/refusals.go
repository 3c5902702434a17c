package objects

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"

	"github.com/minio/minio-go/v7"
)

// nextSteps are what to do about refusals, by the codes of S3.
var nextSteps = map[string]string{
	minio.NoSuchBucket:          "create the bucket, or correct its name",
	minio.InvalidAccessKeyID:    "correct AWS_ACCESS_KEY_ID or the profile, or AWS_ENDPOINT_URL if they are for another server",
	"XAdminUserNotFound":        "correct AWS_ACCESS_KEY_ID or the profile", // the same of versitygw
	minio.SignatureDoesNotMatch: "AWS_SECRET_ACCESS_KEY, or that of the profile, does not belong to the access key",
	minio.AccessDenied:          "the credentials need s3:ListBucket for the bucket, and s3:GetObject, s3:PutObject and s3:DeleteObject for all that is in it",
	minio.RequestTimeTooSkewed:  "set the clock of this machine",
	minio.NotImplemented:        fitStores,
	"ExpiredToken":              "get new credentials",
	"InvalidToken":              "AWS_SESSION_TOKEN does not belong to the access key: correct or unset it",
}

// answer turns the answers that say something into their errors. All others leave open what has happened, also 409: somebody else was creating it.
func (s *S3) answer(err error) error {
	var r minio.ErrorResponse
	if !errors.As(err, &r) {
		return s.noAnswer(err)
	}
	bySender := r.XMLName.Local == "" && r.StatusCode >= 300 && r.StatusCode < 500 // minio-go has made up the rest
	switch {
	case r.StatusCode == http.StatusPreconditionFailed:
		return fmt.Errorf("%w: %w", fs.ErrExist, err)
	case bySender:
		err = fmt.Errorf("%s does not answer as an S3 server does, but with status %d: correct AWS_ENDPOINT_URL (https or http, host, port)", s.core.EndpointURL(), r.StatusCode)
		if r.StatusCode == http.StatusBadRequest || r.StatusCode < 400 {
			return fmt.Errorf("%w: %w", ErrRefused, err)
		}
		return err // a proxy does so while the server starts
	case r.Code == minio.NoSuchKey:
		return fmt.Errorf("%w: %w", fs.ErrNotExist, err)
	}
	step, known := nextSteps[r.Code]
	if r.Region != "" && (r.StatusCode == http.StatusMovedPermanently || r.Code == minio.AuthorizationHeaderMalformed || r.Code == minio.InvalidRegion) {
		step, known = "set AWS_REGION="+r.Region, true
	}
	switch {
	case known:
		return fmt.Errorf("%w: bucket %s at %s: %w (%s): %s", ErrRefused, s.bucket, s.core.EndpointURL(), err, r.Code, step)
	case r.StatusCode == http.StatusForbidden, r.StatusCode == http.StatusUnauthorized:
		return fmt.Errorf("%w: bucket %s at %s: %w (%s)", ErrRefused, s.bucket, s.core.EndpointURL(), err, r.Code)
	}
	return fmt.Errorf("%s: %w (status %d, %s)", s.core.EndpointURL(), err, r.StatusCode, r.Code)
}

// noAnswer finds the errors of a connection that are there until somebody changes settings.
func (s *S3) noAnswer(err error) error {
	var untrusted *tls.CertificateVerificationError
	switch {
	case errors.Is(err, http.ErrSchemeMismatch):
		return fmt.Errorf("%w: %w; AWS_ENDPOINT_URL must begin with http://", ErrRefused, err)
	case errors.As(err, &untrusted):
		return fmt.Errorf("%w: %w; if the authority is a private one, AWS_CA_BUNDLE names the file with its certificate", ErrRefused, err)
	}
	return err
}

// resetEndsRefusal keeps a refusal whose text ends with its connection. A server that refuses before it has read the request, as one does that wants TLS,
// resets the connection, and minio-go would report only that.
type resetEndsRefusal struct{ http.RoundTripper }

func (t resetEndsRefusal) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t.RoundTripper.RoundTrip(req)
	if err == nil && resp.StatusCode == http.StatusBadRequest && resp.Close && resp.ContentLength < 0 && len(resp.TransferEncoding) == 0 {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, refusalBytesMax))
		_ = resp.Body.Close()
		resp.Body = io.NopCloser(bytes.NewReader(text))
	}
	return resp, err
}

const refusalBytesMax = 64 << 10
