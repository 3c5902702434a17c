package registry

import (
	"errors"
	"fmt"
	"net/http"

	"ottla/internal/protocol/schemacall"
)

// The error codes of Confluent's API. The first three digits are the HTTP status.
const (
	codeBadRequest            = 400
	codeUnauthorized          = 401
	codeForbidden             = 40301
	codeNoRoute               = 404
	codeNoSubject             = 40401
	codeNoVersion             = 40402
	codeNoSchema              = 40403
	codeSubjectSoftDeleted    = 40404
	codeSubjectNotSoftDeleted = 40405
	codeVersionSoftDeleted    = 40406
	codeVersionNotSoftDeleted = 40407
	codeNoConfig              = 40408
	codeNoMode                = 40409
	codeWrongMethod           = 405
	codeIncompatible          = 409
	codeWrongHost             = 421
	codeInvalidSchema         = 42201
	codeInvalidVersion        = 42202
	codeInvalidLevel          = 42203
	codeInvalidMode           = 42204
	codeNotPermitted          = 42205
	codeReferenced            = 42206
	codeInvalidSubject        = 42208
	codeTooLarge              = 42209
	codeInvalidRules          = 42210
	codeUnavailable           = 50301
)

// apiError is an error that the request has caused. All others make the registry unavailable for it.
type apiError struct {
	Code    int    `json:"error_code"`
	Message string `json:"message"`
}

func (e *apiError) Error() string { return e.Message }

func fail(code int, format string, args ...any) error {
	return &apiError{code, fmt.Sprintf(format, args...)}
}

func unsupported(feature string) error {
	return fail(codeNotPermitted, "Ottla's schema registry does not support %s.", feature)
}

func noSubject(name string) error { return fail(codeNoSubject, "Subject '%s' not found.", name) }

// Forbidden returns the error for a request that its sender may not make.
func Forbidden(reason string) error { return fail(codeForbidden, "%s", reason) }

// Failure returns the response for an error. Unless this package has created the error, its status is 503.
func Failure(err error) *schemacall.Response {
	e, known := errors.AsType[*apiError](err)
	if !known {
		e = &apiError{codeUnavailable, fmt.Sprintf("The schema registry is unavailable: %v.", err)}
	}
	status := e.Code
	if status > http.StatusNetworkAuthenticationRequired { // That is the highest status, so the code has five digits.
		status /= 100
	}
	return &schemacall.Response{Status: status, Body: encode(e)}
}
