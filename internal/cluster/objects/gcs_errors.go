package objects

import (
	"encoding/json"
	"fmt"
	"html"
	"net/http"
	"strings"
)

// gcsError is an unexpected response. Like serverError, it never matches fs.ErrExist or fs.ErrNotExist.
type gcsError struct {
	store           *GCS
	status          int
	reason, message string
	fromService     bool // whether the response has a mark that a proxy's lacks
	isBare          bool // whether the body is only the name of the status
	noBucket        bool
}

// foreign returns the error for a successful response that is not what the service sends.
func (s *GCS) foreign(resp *http.Response) error { return &gcsError{store: s, status: resp.StatusCode} }

// errorOf interprets a response whose status is not 2xx.
func (s *GCS) errorOf(resp *http.Response, body []byte) *gcsError {
	text := strings.TrimSpace(string(body))
	e := &gcsError{store: s, status: resp.StatusCode, isBare: text == http.StatusText(resp.StatusCode)}
	var document struct {
		Error struct {
			Message string
			Errors  []struct{ Reason string }
		}
	}
	switch {
	case json.Unmarshal(body, &document) == nil && len(document.Error.Errors) > 0 &&
		document.Error.Errors[0].Reason != "":
		e.fromService = true
		e.reason = document.Error.Errors[0].Reason
		e.message = document.Error.Message
	case resp.Header.Get("X-Guploader-Uploadid") != "", resp.Header.Get("X-Goog-Generation") != "",
		strings.HasPrefix(text, "No such object: "):
		// The error of a download is a line of text, which is labeled and escaped as HTML.
		e.fromService = true
		e.message = html.UnescapeString(text)
	}
	return e
}

func (e *gcsError) isBusy() bool {
	return e.status == http.StatusTooManyRequests || e.status == http.StatusConflict ||
		e.reason == "rateLimitExceeded" || e.reason == "userRateLimitExceeded"
}

// nextStep returns advice for the operator if the error is permanent, or "" if a retry may succeed.
func (e *gcsError) nextStep() string {
	emulated := e.store.tokens == nil
	denied := e.status == http.StatusUnauthorized || e.status == http.StatusForbidden
	switch {
	case e.noBucket:
		return "create the bucket, or correct its name"
	case e.isBusy():
		return ""
	case denied && emulated:
		return "no credentials are sent while " + gcsEmulatorVariable + " is set; unset it to use Google Cloud Storage"
	case e.status == http.StatusUnauthorized:
		return "the token has expired or was revoked; check this machine's clock, and get new credentials"
	case e.reason == "retentionPolicyNotMet", e.reason == "objectUnderActiveHold":
		return "use a bucket without a retention policy or holds, since brokers replace and delete objects"
	case denied:
		return "grant storage.objects.get and storage.objects.list on the bucket, plus storage.objects.create and storage.objects.delete for writing, as roles/storage.objectUser does; a VM also needs an access scope that allows writing"
	case emulated && !e.fromService && (e.status/100 == 3 || e.status == http.StatusBadRequest):
		return "correct " + gcsEmulatorVariable + " (https or http, host, port)"
	case strings.Contains(e.message, "CRC32C"): // the data was damaged on its way
		return ""
	case e.fromService && (e.status == http.StatusBadRequest || e.status == http.StatusPreconditionFailed):
		return "check the location, the settings of the bucket and the policies of its organization"
	}
	return ""
}

func (e *gcsError) Error() string {
	text := fmt.Sprintf("%s sent a response that is not valid for Google Cloud Storage (status %d)", e.store.endpoint, e.status)
	if e.fromService {
		status := strings.TrimSuffix(fmt.Sprintf("status %d, %s", e.status, excerpt(e.reason)), ", ")
		text = fmt.Sprintf("bucket %s at %s: %s (%s)", e.store.bucket, e.store.endpoint, excerpt(e.message), status)
	}
	if step := e.nextStep(); step != "" {
		return fmt.Sprintf("%s: %s: %s", ErrRefused, text, step)
	}
	return text
}

func (e *gcsError) Unwrap() error {
	switch {
	case e.nextStep() != "":
		return ErrRefused
	case e.isBusy():
		return errBusy
	}
	return nil
}
