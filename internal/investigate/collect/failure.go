package collect

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A Failure is the kind of an ErrConnect. The values are published in the JSON of a fleet.
type Failure string

// The kinds of failure.
const (
	FailureAuthentication Failure = "authentication"
	FailureTLS            Failure = "tls"
	FailureOpenFiles      Failure = "open-files" // of this process
	FailureClosed         Failure = "closed"     // by the peer, without a response
	FailureRefused        Failure = "refused"
	FailureTimeout        Failure = "timeout"
	FailureDNS            Failure = "dns"
	FailureAdvertised     Failure = "advertised-address"
	FailureOther          Failure = "connection"
)

// classified is an error whose text no longer wraps the errors that it was made from.
type classified struct {
	error
	failure Failure
}

// Failure returns the kind of the error.
func (e *ErrConnect) Failure() Failure { return failureOf(e.Cause) }

func failureOf(err error) Failure {
	if known, ok := errors.AsType[classified](err); ok {
		return known.failure
	}
	is := func(targets ...error) bool {
		return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
	}
	switch {
	case is(kerr.SaslAuthenticationFailed, kerr.UnsupportedSaslMechanism, kerr.IllegalSaslState):
		return FailureAuthentication
	case isTLS(err):
		return FailureTLS
	case is(syscall.EMFILE, syscall.ENFILE):
		return FailureOpenFiles
	case errors.As(err, new(*net.DNSError)):
		return FailureDNS
	case is(syscall.ECONNREFUSED):
		return FailureRefused
	case is(context.DeadlineExceeded, os.ErrDeadlineExceeded, syscall.ETIMEDOUT):
		return FailureTimeout
	case is(io.EOF, io.ErrUnexpectedEOF, syscall.ECONNRESET, syscall.EPIPE):
		return FailureClosed
	}
	return FailureOther
}

// isTLS also searches the text, because neither crypto/tls nor kgo exports a type for an alert from the peer.
func isTLS(err error) bool {
	return errors.As(err, new(*tls.CertificateVerificationError)) || errors.As(err, new(tls.RecordHeaderError)) ||
		strings.Contains(err.Error(), "remote error: tls: ") || strings.Contains(err.Error(), "tls alert")
}

// mostTelling returns the failure of the seed that came furthest: one dead seed must not hide a wrong password.
func mostTelling(failures []Failure) Failure {
	for _, f := range []Failure{FailureAuthentication, FailureTLS, FailureOpenFiles, FailureClosed} {
		if slices.Contains(failures, f) {
			return f
		}
	}
	return failures[0]
}
