package objects

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"strings"
)

// errorBytesMax bounds the part of an error response that is read.
const errorBytesMax = 64 << 10

// errBusy reports that a healthy store requests a retry, because the same object is being written or was just written.
var errBusy = errors.New("the store is busy")

// nextSteps maps the permanent S3 error codes to advice for the operator.
var nextSteps = map[string]string{
	"NoSuchBucket":          "create the bucket, or correct its name",
	"InvalidBucketName":     "correct the name of the bucket",
	"InvalidAccessKeyId":    "correct AWS_ACCESS_KEY_ID or the profile, or AWS_ENDPOINT_URL if the key is for another server",
	"XAdminUserNotFound":    "correct AWS_ACCESS_KEY_ID or the profile", // versitygw's code for InvalidAccessKeyId
	"SignatureDoesNotMatch": "the secret key does not match the access key; correct AWS_SECRET_ACCESS_KEY or the profile",
	"AccessDenied":          "grant s3:ListBucket on the bucket and s3:GetObject on its objects, plus s3:PutObject and s3:DeleteObject for writing; with SSE-KMS, also grant kms:Decrypt, plus kms:GenerateDataKey for writing",
	"InvalidObjectState":    "the object is in an archive storage class; restore it, and remove the lifecycle rule that moved it",
	"RequestTimeTooSkewed":  "correct this machine's clock",
	"NotImplemented":        fitStores,
	"ExpiredToken":          "get new credentials",
	"InvalidToken":          "AWS_SESSION_TOKEN does not match the access key; correct or unset it",
}

// serverError is an unexpected response from the server. It never matches fs.ErrExist or fs.ErrNotExist, because only
// the method that sent the request can determine whether the response is about its object.
type serverError struct {
	Code, Message, Region string // empty unless the body is an S3 error document

	status   int
	isHTML   bool
	bucket   string
	endpoint address
}

func (s *S3) serverError(status int, body []byte) *serverError {
	e := &serverError{status: status, bucket: s.bucket, endpoint: s.addresses.current()}
	if isErrorDocument(body) {
		_ = xml.Unmarshal(body, e) // a truncated document may still yield useful fields
	}
	return e
}

// isErrorDocument reports whether body is XML with the root element Error.
func isErrorDocument(body []byte) bool {
	head := bytes.TrimSpace(body[:min(len(body), errorBytesMax)])
	if bytes.HasPrefix(head, []byte("<?xml")) {
		_, head, _ = bytes.Cut(head, []byte("?>"))
		head = bytes.TrimSpace(head)
	}
	return bytes.HasPrefix(head, []byte("<Error>")) || bytes.HasPrefix(head, []byte("<Error "))
}

// isHTML reports whether a response is a web page, based on its content type or the start of its body.
func isHTML(resp *http.Response, body []byte) bool {
	if isErrorDocument(body) {
		return false
	}
	declared := strings.ToLower(resp.Header.Get("Content-Type"))
	return strings.Contains(declared+http.DetectContentType(body), "html")
}

// nextStep returns advice for the operator if the error is permanent, or "" if a retry may succeed.
func (e *serverError) nextStep() string {
	misdirected := e.status/100 == 3 || e.status == http.StatusBadRequest
	switch {
	case misdirected && e.Region != "" && e.Region != e.endpoint.region:
		return "set AWS_REGION=" + e.Region
	case misdirected && e.Code == "":
		// A redirect or a 400 without an S3 error code indicates a wrong endpoint. Other statuses without a code are
		// retried, because they may come from a proxy that is starting.
		return "correct AWS_ENDPOINT_URL (https or http, host, port)"
	case nextSteps[e.Code] != "":
		return nextSteps[e.Code]
	case strings.HasPrefix(e.Code, "KMS.") && e.status/100 == 4 && !strings.Contains(e.Code, "Throttling"):
		return "check the state and the policy of the bucket's KMS key"
	case e.Code != "" && (e.status == http.StatusForbidden || e.status == http.StatusUnauthorized):
		return "check the credentials and the policy of the bucket"
	}
	return ""
}

func (e *serverError) Error() string {
	text := fmt.Sprintf("bucket %s at %s: %s (status %d, %s)", e.bucket, e.endpoint, e.Message, e.status, e.Code)
	if e.Code == "" {
		text = fmt.Sprintf("%s sent a response that is not valid for S3 (status %d)", e.endpoint, e.status)
	}
	if step := e.nextStep(); step != "" {
		return fmt.Sprintf("%s: %s: %s", ErrRefused, text, step)
	}
	return text
}

func (e *serverError) Unwrap() error {
	switch {
	case e.nextStep() != "":
		return ErrRefused
	case e.status == http.StatusTooManyRequests, e.status == http.StatusConflict:
		return errBusy
	}
	return nil
}

func (s *S3) incomplete(err error) error { return incomplete(s.addresses.current().String(), err) }
