// Package cas stores and reads content-addressed blobs and directory trees on Cairn servers. All content is verified
// against its BLAKE3 hash before the caller sees it.
package cas

import (
	"fmt"

	"github.com/lumeofs/lumeofs-go-sdk/client"
	"github.com/lumeofs/lumeofs-go-sdk/internal/bridge"
)

// Store is safe for concurrent use by multiple goroutines.
type Store struct {
	files  *client.Client
	caller bridge.Caller
	recent *recentVersions
}

// New returns a store that shares the client's addresses, credentials, connections and retries.
func New(c *client.Client) *Store {
	return &Store{files: c, caller: bridge.CallerOf(c), recent: new(recentVersions)}
}

// ErrNotFound means that a blob or a name does not exist. All other errors of package client also apply.
var ErrNotFound = client.ErrFileNotFound

func invalid(format string, arguments ...any) error {
	return bridge.NamedError("invalid_argument", fmt.Sprintf(format, arguments...))
}

func corrupt(format string, arguments ...any) error {
	return bridge.NamedError("corrupt", fmt.Sprintf(format, arguments...))
}
