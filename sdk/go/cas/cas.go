// Package cas adds the blobs and trees of package cairn to a client of the LumeoFS API. New programs use package cairn.
package cas

import (
	"context"
	"io"

	"github.com/lumeofs/lumeofs-go-sdk/cairn"
	"github.com/lumeofs/lumeofs-go-sdk/client"
)

type (
	Blob            = cairn.Blob
	CheckoutOptions = cairn.CheckoutOptions
	ConflictError   = cairn.ConflictError
	Digest          = cairn.Digest
	Entry           = cairn.Entry
	Hash            = cairn.Hash
	Kind            = cairn.Kind
	Link            = cairn.Link
	Omissions       = cairn.Omissions
	PutOptions      = cairn.PutOptions
	Range           = cairn.Range
	Store           = cairn.Store
	SyncOptions     = cairn.SyncOptions
	Tree            = cairn.Tree
)

const (
	File           = cairn.File
	Symlink        = cairn.Symlink
	EmptyDirectory = cairn.EmptyDirectory
)

var ErrNotFound = cairn.ErrNotFound

// New calls [cairn.NewStore].
func New(c *client.Client) *Store { return cairn.NewStore(c) }

// ParseHash calls [cairn.ParseHash].
func ParseHash(text string) (Hash, error) { return cairn.ParseHash(text) }

// Sum calls [cairn.Sum].
func Sum(content []byte) Digest { return cairn.Sum(content) }

// SumReader calls [cairn.SumReader].
func SumReader(ctx context.Context, content io.Reader) (Digest, error) {
	return cairn.SumReader(ctx, content)
}
