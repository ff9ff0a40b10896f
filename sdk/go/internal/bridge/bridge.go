// Package bridge lets package cairn make calls through a files.Client without widening that type's API. The two are
// separate packages so that programs that import only files need no other modules.
package bridge

import (
	"context"
	"io"
	"net/http"
	"time"
)

// SmallFileBytesMax is the size up to which a file travels whole, in one request.
const SmallFileBytesMax = 1 << 20

// Call is an idempotent request. Open and Read run once for each attempt.
type Call struct {
	Method, Path string
	Header       http.Header
	// Open returns the body from its start. It is nil if there is no body.
	Open func() (io.Reader, error)
	// Size is the body's length, or -1 if that is unknown.
	Size int64
	// Read consumes a successful response. Its errors are retried by the same rules as those of the request.
	Read func(*http.Response) error
	// IsBackground selects the second connection pool, for a call that stays open while others run.
	IsBackground bool
	// IsOnce forbids retries, for a request that is not idempotent.
	IsOnce bool
	// Work is how much longer than the client's timeout the server may be silent.
	Work time.Duration
}

// Caller has a client's addresses, credentials, connections and retry policy.
type Caller struct {
	Do func(context.Context, Call) error
	// Retry applies the retry policy to an attempt of several calls. The attempt's Caller makes each of them once, to one
	// server. More progress resets the count of retries.
	Retry func(ctx context.Context, progress func() int64, attempt func(Caller) error) error
	// RequireRelease fails unless the server obeys all restrictions. It calls read for the release until one has passed.
	RequireRelease func(ctx context.Context, read func(context.Context) (string, error)) error
	HasRetries     bool
	Compression    bool
}

// Part says where and by whom a session's next bytes are appended. After is the last sender, or empty.
type Part struct {
	UploadID, Sender, After string
	Offset                  int64
}

// Delta is the delta of a file, as the sender of a session's remaining bytes.
type Delta struct {
	// Append makes one attempt.
	Append func(Part) error
	// Check fails if the content has changed since the delta was planned.
	Check func() error
	// IsVerified means that the server checks all chunks of the session when Append succeeds.
	IsVerified bool
}

// Package files sets these when it is initialized.
var (
	// CallerOf takes a *files.Client.
	CallerOf func(client any) Caller
	// HasSession reports whether a *files.Client finds an unfinished upload of all bytes with this name and size.
	HasSession func(ctx context.Context, client any, fileName string, size int64) bool
	// UploadDelta uploads content in a session, and returns the file's id. It takes a *files.Client and its UploadOptions.
	UploadDelta func(ctx context.Context, client any, fileName string, content *io.SectionReader, options any, delta *Delta) (string, error)
	// NamedError returns the *files.Error for one of Cairn's or Connect's error codes.
	NamedError func(code, message string) error
	// HasLostServer reports whether a retry, on this or another server, may succeed.
	HasLostServer func(error) bool
)
