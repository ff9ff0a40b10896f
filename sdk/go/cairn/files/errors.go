package files

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
)

// Error is an error returned by a server, or a failure to get a response. Use errors.Is to compare it with the values
// below, and errors.As to access its fields.
type Error struct {
	// Code and Name are the file API's error number and its name. ErrorCode is more specific.
	Code int
	Name string
	// Message is a human-readable description.
	Message string
	// Status is the HTTP status, or 0 if there was no response.
	Status int
	// Details identify the subject of the error, such as file_id or parameter.
	Details map[string]string
	// Reason distinguishes errors that share a code, such as ReasonContentLost. Most errors have none.
	Reason string

	cause error
}

// ReasonContentLost is the Reason of an ErrStorage for missing content that a file or tree references.
const ReasonContentLost = "content_lost"

// The errors of the API.
var (
	ErrInvalidParameter     = &Error{Code: 1001, Name: "INVALID_PARAMETER"}
	ErrFileNotFound         = &Error{Code: 1002, Name: "FILE_NOT_FOUND"}
	ErrFileAlreadyExists    = &Error{Code: 1003, Name: "FILE_ALREADY_EXISTS"}
	ErrChunkNotFound        = &Error{Code: 1004, Name: "CHUNK_NOT_FOUND"}
	ErrNodeNotFound         = &Error{Code: 1005, Name: "NODE_NOT_FOUND"}
	ErrNoAvailableNode      = &Error{Code: 2001, Name: "NO_AVAILABLE_NODE"}
	ErrInsufficientReplicas = &Error{Code: 2002, Name: "INSUFFICIENT_REPLICAS"}
	ErrReplicationFailed    = &Error{Code: 2003, Name: "REPLICATION_FAILED"}
	ErrNetwork              = &Error{Code: 3001, Name: "NETWORK_ERROR"}
	ErrTimeout              = &Error{Code: 3002, Name: "TIMEOUT"}
	ErrConnectionRefused    = &Error{Code: 3003, Name: "CONNECTION_REFUSED"}
	ErrInternal             = &Error{Code: 4001, Name: "INTERNAL_ERROR"}
	ErrRaft                 = &Error{Code: 4002, Name: "RAFT_ERROR"}
	ErrStorage              = &Error{Code: 4003, Name: "STORAGE_ERROR"}
	ErrAuthenticationFailed = &Error{Code: 5001, Name: "AUTHENTICATION_FAILED"}
	ErrPermissionDenied     = &Error{Code: 5002, Name: "PERMISSION_DENIED"}
)

func (e *Error) Error() string { return fmt.Sprintf("%s (%d): %s", e.Name, e.Code, e.Message) }

// Is compares codes.
func (e *Error) Is(target error) bool {
	other, ok := target.(*Error)
	return ok && other.Code == e.Code
}

func (e *Error) Unwrap() error { return e.cause }

// withMessage returns a new error with the same code.
func (e *Error) withMessage(message string, arguments ...any) *Error {
	return &Error{Code: e.Code, Name: e.Name, Message: fmt.Sprintf(message, arguments...)}
}

func (e *Error) withStatus(status int) *Error {
	e.Status = status
	return e
}

func (e *Error) withReason(reason string) *Error {
	e.Reason = reason
	return e
}

func (e *Error) causedBy(cause error) *Error {
	e.cause = cause
	return e
}

// errChanged reports a conflict with a concurrent change.
func errChanged(message string) *Error {
	return ErrNetwork.withMessage("%s", message).withStatus(http.StatusConflict)
}

// isConflict reports whether err is a conflict with a concurrent change.
func isConflict(err error) bool {
	var e *Error
	return errors.As(err, &e) && e.Status == http.StatusConflict && e.Is(ErrNetwork)
}

func isTooLarge(err error) bool {
	var e *Error
	return errors.As(err, &e) && e.Status == http.StatusRequestEntityTooLarge
}

// needsOtherServer reports whether the server did not start the call and only another server can succeed: this one is
// full or in maintenance, or its certificate is wrong.
func needsOtherServer(err error) bool {
	var e *Error
	return errors.As(err, &e) && (e.Status == http.StatusInsufficientStorage || e.Is(ErrNoAvailableNode) || isAboutTLS(err))
}

// isUnstarted reports whether the server has refused the call before starting it, so that any call may be sent again.
func isUnstarted(err error) bool {
	var e *Error
	return errors.As(err, &e) && e.Reason == "not_started"
}

// hasLostServer reports whether a retry, on this or another server, may succeed.
func hasLostServer(err error) bool {
	var e *Error
	if !errors.As(err, &e) {
		return false
	}
	if e.Status != 0 {
		isGone := []int{http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout}
		return slices.Contains(isGone, e.Status) && !e.Is(ErrNoAvailableNode)
	}
	return (e.Is(ErrConnectionRefused) || e.Is(ErrNetwork) || e.Is(ErrTimeout)) && !isAboutTLS(err)
}

// isAboutTLS reports whether err is a certificate or protocol mismatch, which a retry would not fix.
func isAboutTLS(err error) bool {
	var certificate *tls.CertificateVerificationError
	var record tls.RecordHeaderError
	var alert tls.AlertError
	return errors.As(err, &certificate) || errors.As(err, &record) || errors.As(err, &alert) ||
		errors.Is(err, http.ErrSchemeMismatch)
}

// failure returns the error for a request with a missing or incomplete response.
func failure(host string, err error) *Error {
	var dial *net.OpError
	if errors.As(err, &dial) && (dial.Op == "dial" || dial.Op == "proxyconnect") {
		return ErrConnectionRefused.withMessage("cannot reach %s: %v", host, err).causedBy(err)
	}
	if errors.Is(err, errIdle) {
		return ErrTimeout.withMessage("%s is not responding", host).causedBy(err)
	}
	return ErrNetwork.withMessage("the connection to %s was interrupted: %v", host, err).causedBy(err)
}

// foreignError returns the error for a response from a proxy or another program instead of Cairn.
func foreignError(response *http.Response) *Error {
	status := response.StatusCode
	kinds := map[int]*Error{
		http.StatusUnauthorized:        ErrAuthenticationFailed,
		http.StatusForbidden:           ErrPermissionDenied,
		http.StatusConflict:            ErrNetwork,
		http.StatusTooManyRequests:     ErrNetwork,
		http.StatusBadGateway:          ErrNetwork,
		http.StatusServiceUnavailable:  ErrNetwork,
		http.StatusGatewayTimeout:      ErrTimeout,
		http.StatusInsufficientStorage: ErrStorage,
	}
	kind, isKnown := kinds[status]
	switch {
	case isKnown:
	case status >= 400 && status < 500:
		kind = ErrInvalidParameter
	default:
		kind = ErrInternal
	}
	if location, _, _ := strings.Cut(response.Header.Get("Location"), "?"); status/100 == 3 && location != "" {
		format := "%s redirects to %s: use the server's final address"
		return kind.withMessage(format, response.Request.URL.Host, location).withStatus(status)
	}
	if proxy, _ := proxyFor(response.Request); proxy != nil {
		format := "the response through the proxy %s is not from a Cairn server (HTTP %d)"
		return kind.withMessage(format, proxy.Host, status).withStatus(status)
	}
	format := "the response is not from a Cairn server (HTTP %d): is the address correct?"
	if status == http.StatusRequestEntityTooLarge {
		format = "a proxy rejected the request body as too large (HTTP %d): raise its limit"
	} else if status >= 500 {
		format = "HTTP %d, probably from a proxy that cannot reach the server"
	}
	return kind.withMessage(format, status).withStatus(status)
}
