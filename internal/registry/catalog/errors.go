package catalog

import (
	"fmt"
	"strings"
)

// Code is an error_code of the registry's API. Its first three digits are the HTTP status.
type Code int

// The error codes of Confluent's Schema Registry API.
const (
	SubjectNotFound           Code = 40401
	VersionNotFound           Code = 40402
	SchemaNotFound            Code = 40403
	SubjectSoftDeleted        Code = 40404
	SubjectNotSoftDeleted     Code = 40405
	VersionSoftDeleted        Code = 40406
	VersionNotSoftDeleted     Code = 40407
	SubjectLevelNotConfigured Code = 40408
	SubjectModeNotConfigured  Code = 40409
	Forbidden                 Code = 40301
	// Incompatible is 40901 in Confluent's latest releases, but some clients recognize only 409.
	Incompatible     Code = 409
	InvalidSchema    Code = 42201
	InvalidVersion   Code = 42202
	InvalidLevel     Code = 42203
	InvalidMode      Code = 42204
	NotPermitted     Code = 42205
	Referenced       Code = 42206
	IDMismatch       Code = 42207
	InvalidSubject   Code = 42208
	TooLarge         Code = 42209
	InvalidRules     Code = 42210
	ContextNotEmpty  Code = 42211
	StoreFailed      Code = 50001
	TimedOut         Code = 50002
	ForwardingFailed Code = 50003
	NoLeader         Code = 50004
)

// Status returns the HTTP status for the code.
func (c Code) Status() int {
	if c >= 1000 {
		return int(c) / 100
	}
	return int(c)
}

// Error is an error in the form that clients receive.
type Error struct {
	Code    Code   `json:"error_code"`
	Message string `json:"message"`
}

func (e *Error) Error() string { return e.Message }

// Errorf returns an *Error.
func Errorf(code Code, format string, args ...any) error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

func subjectNotFound(name string) error {
	return Errorf(SubjectNotFound, "Subject '%s' not found.", name)
}

func versionNotFound(number int32) error {
	return Errorf(VersionNotFound, "Version %d not found.", number)
}

// maxQuotedBytes bounds how much of a schema an error message quotes.
const maxQuotedBytes = 2000

func truncateForMessage(text string) string {
	if len(text) <= maxQuotedBytes {
		return text
	}
	return strings.ToValidUTF8(text[:maxQuotedBytes], "") + "..."
}
