package objects

import (
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
)

// azureError is an unexpected response from Azure. Like serverError, it never matches fs.ErrExist or fs.ErrNotExist.
type azureError struct {
	store         *Azure
	status        int
	code, message string // empty unless the response comes from the service
}

// foreign returns the error for a response that the service would not send.
func (s *Azure) foreign(status int) *azureError { return &azureError{store: s, status: status} }

func (s *Azure) hierarchical() error {
	return fmt.Errorf("%w: %w: account %s has a hierarchical namespace (Data Lake Storage), which lists directories and sorts names differently; use an account without it", ErrRefused, ErrUnfit, s.account.name)
}

// readError reads a response whose status is not 2xx. It omits the details of an authentication error, which quote the
// signature.
func (s *Azure) readError(resp *http.Response) *azureError {
	// Ignore read errors, because a server that rejects a request early may reset the connection.
	text, _ := io.ReadAll(io.LimitReader(resp.Body, errorBytesMax))
	var body struct {
		XMLName                   xml.Name `xml:"Error"`
		Code, Message, HeaderName string
	}
	_ = xml.Unmarshal(text, &body) // the header has the code even if the body is missing
	e := s.foreign(resp.StatusCode)
	e.code = firstLine(cmp.Or(resp.Header.Get("X-Ms-Error-Code"), body.Code))
	if e.code == "" {
		return e
	}
	if sig := s.account.sas.Get("sig"); sig != "" && strings.Contains(body.Message, "sig=") {
		body.Message, _, _ = strings.Cut(body.Message, "?") // a gateway has quoted the URL
	}
	e.message = cmp.Or(firstLine(body.Message), http.StatusText(e.status))
	if body.HeaderName != "" {
		e.message += " Header: " + firstLine(body.HeaderName)
	}
	return e
}

// firstLine returns the start of a server's text. Azure adds lines with the request's id and time, which would make
// each repetition of an error look new.
func firstLine(text string) string {
	text = strings.TrimSpace(text)
	if end := strings.IndexAny(text, "\r\n"); end >= 0 {
		text = text[:end]
	}
	return excerpt(text)
}

func isAzureError(err error, status int, code string) bool {
	e, ok := errors.AsType[*azureError](err)
	return ok && e.status == status && e.code == code
}

// isDenial reports whether other credentials might be accepted.
func (e *azureError) isDenial() bool {
	return e.status == http.StatusUnauthorized || e.status == http.StatusForbidden
}

// nextStep returns advice for the operator if the error is permanent, or "" if a retry may succeed.
func (e *azureError) nextStep() string {
	switch e.code {
	case "":
		// Other statuses without a code are retried, because they may come from a proxy that is starting.
		if e.status/100 == 3 || e.status == http.StatusBadRequest {
			return "correct BlobEndpoint in " + azureConnectionVariable + " (https or http, host, port)"
		}
		return ""
	case "ContainerNotFound", "ContainerBeingDeleted", "ResourceNotFound":
		return "create the container, or correct its name or the account's"
	case "AccountIsDisabled", "ContainerDisabled":
		return "check the state of the account and of its subscription"
	case "InvalidResourceName", "InvalidUri", "OutOfRangeInput":
		return "correct the store's location, or BlobEndpoint in " + azureConnectionVariable
	case "InvalidHeaderValue", "UnsupportedHeader", "UnsupportedQueryParameter", "FeatureVersionMismatch":
		return "use an account for block blobs, on a server that supports version " + azureVersion +
			" of the API (Azurite 3.37.0 or later)"
	case "AccountRequiresHttps":
		return "use https in " + azureConnectionVariable
	case "KeyBasedAuthenticationNotPermitted":
		return "remove the key from the environment and use an identity, or allow shared key access on the account"
	case "AuthorizationFailure", "AuthorizationSourceIPMismatch":
		return e.store.credentialAdvice() + ", and allow this machine in the network rules of the account"
	case "AuthorizationPermissionMismatch", "UnauthorizedBlobOverwrite":
		if e.store.account.sas != nil {
			return "use a shared access signature with the permissions rl, or rwdl for writing"
		}
		return "assign the role Storage Blob Data Contributor on the container, or Storage Blob Data Reader for reading; it can take ten minutes to apply"
	case "BlobArchived", "BlobBeingRehydrated":
		return "rehydrate the blob from the archive tier, and remove the lifecycle rule that moved it"
	case "BlobImmutableDueToPolicy", "BlobImmutableDueToLegalHold":
		return "use a container without an immutability policy or a legal hold"
	case "SnapshotsPresent", "LeaseIdMissing":
		return "delete the blob's snapshots and break its lease, and stop the tool that creates them"
	}
	if e.isDenial() {
		return e.store.credentialAdvice()
	}
	return ""
}

func (s *Azure) credentialAdvice() string {
	switch {
	case s.account.key != nil:
		return "check the account key and this machine's clock"
	case s.account.sas != nil:
		return "check that the shared access signature covers the container and has not expired"
	}
	return "if a renewed token is rejected too, check the identity's tenant and this machine's clock"
}

func (e *azureError) Error() string {
	text := fmt.Sprintf("container %s at %s: %s (status %d, %s)",
		e.store.container, e.store.endpoint, e.message, e.status, e.code)
	if e.code == "" {
		text = fmt.Sprintf("%s sent a response that is not valid for Azure Blob Storage (status %d)", e.store.endpoint, e.status)
	}
	if step := e.nextStep(); step != "" {
		return fmt.Sprintf("%s: %s: %s", ErrRefused, text, step)
	}
	return text
}

func (e *azureError) Unwrap() error {
	switch {
	case e.nextStep() != "":
		return ErrRefused
	case e.status == http.StatusTooManyRequests, e.status == http.StatusConflict, e.code == "ServerBusy":
		return errBusy
	}
	return nil
}
