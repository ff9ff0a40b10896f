package files

import "cmp"

// ErrorCode returns the code of docs/reference/errors.md, such as "not_found". It is more specific than Code.
func (e *Error) ErrorCode() string {
	if e.Is(ErrFileAlreadyExists) {
		return codeOfNumber[e.Code]
	}
	named := e.Details["code"]
	return cmp.Or(codeOfConnect[named], named, codeOfStatus[e.Status], codeOfNumber[e.Code], "internal")
}

// errCorrupt reports content that has failed the client's verification.
func errCorrupt(message string, arguments ...any) *Error {
	err := ErrStorage.withMessage(message, arguments...)
	err.Details = map[string]string{"code": "corrupt"}
	return err
}

// codeOfConnect has those of Connect's codes that Cairn names differently.
var codeOfConnect = map[string]string{
	"aborted":            "conflict",
	"data_loss":          "corrupt",
	"deadline_exceeded":  "timeout",
	"resource_exhausted": "no_space",
	"unknown":            "internal",
}

// codeOfStatus separates the codes that share an error number.
var codeOfStatus = map[int]string{
	404: "not_found",
	405: "unimplemented",
	409: "conflict",
	412: "failed_precondition",
	413: "too_large",
	416: "out_of_range",
	429: "overloaded",
	499: "canceled",
	501: "unimplemented",
	507: "no_space",
}

var codeOfNumber = map[int]string{
	1001: "invalid_argument",
	1002: "not_found",
	1003: "already_exists",
	1004: "not_found",
	1005: "not_found",
	2001: "no_node",
	2002: "too_few_replicas",
	2003: "replication_failed",
	3001: "unavailable",
	3002: "timeout",
	3003: "unavailable",
	4001: "internal",
	4002: "unavailable",
	4003: "storage",
	5001: "unauthenticated",
	5002: "permission_denied",
}
