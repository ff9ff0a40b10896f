package cairn

import (
	"context"
	"errors"
)

// Code is an error code that all of Cairn's clients and protocols share.
type Code string

// docs/reference/errors.md explains each code.
const (
	CodeInvalidArgument    Code = "invalid_argument"
	CodeNotFound           Code = "not_found"
	CodeAlreadyExists      Code = "already_exists"
	CodeOutOfRange         Code = "out_of_range"
	CodeDigestMismatch     Code = "digest_mismatch"
	CodeFailedPrecondition Code = "failed_precondition"
	CodeNoNode             Code = "no_node"
	CodeTooFewReplicas     Code = "too_few_replicas"
	CodeReplicationFailed  Code = "replication_failed"
	CodeTimeout            Code = "timeout"
	CodeUnavailable        Code = "unavailable"
	CodeCanceled           Code = "canceled"
	CodeUnimplemented      Code = "unimplemented"
	CodeConflict           Code = "conflict"
	CodeCorrupt            Code = "corrupt"
	CodeStorage            Code = "storage"
	CodeNoSpace            Code = "no_space"
	CodeTooLarge           Code = "too_large"
	CodeOverloaded         Code = "overloaded"
	CodeUnauthenticated    Code = "unauthenticated"
	CodePermissionDenied   Code = "permission_denied"
	CodeInternal           Code = "internal"
)

// CodeOf returns the code of an error of a Client. It is empty for nil, and for a failure of a local file or reader.
func CodeOf(err error) Code {
	var failure *Error
	var conflict *ConflictError
	switch {
	case errors.Is(err, context.Canceled):
		return CodeCanceled
	case errors.Is(err, context.DeadlineExceeded):
		return CodeTimeout
	case errors.As(err, &failure):
		return Code(failure.ErrorCode())
	case errors.As(err, &conflict):
		return CodeAlreadyExists
	}
	return ""
}
