package cairn

import (
	"fmt"

	"github.com/lumeofs/lumeofs-go-sdk/cairn/files"
	"github.com/lumeofs/lumeofs-go-sdk/internal/bridge"
)

// Store has a Client's methods for blobs, trees and links. It is safe for concurrent use by multiple goroutines.
type Store struct {
	files  *files.Client
	caller bridge.Caller
	recent *recentVersions
}

// NewStore returns a store that shares the client's addresses, credentials, connections and retries.
func NewStore(c *files.Client) *Store {
	return &Store{files: c, caller: bridge.CallerOf(c), recent: new(recentVersions)}
}

// ErrNotFound matches the error for a missing blob, tree or file in errors.Is. CodeOf classifies all errors.
var ErrNotFound = files.ErrFileNotFound

func invalid(format string, arguments ...any) error {
	return bridge.NamedError("invalid_argument", fmt.Sprintf(format, arguments...))
}

func corrupt(format string, arguments ...any) error {
	return bridge.NamedError("corrupt", fmt.Sprintf(format, arguments...))
}
