package cairn

import (
	"context"
	"iter"
	"time"

	"github.com/lumeofs/lumeofs-go-sdk/internal/wire"
)

// Tree describes a stored tree. Name, Version and StoredAt are set only for a named one.
type Tree struct {
	Hash                  Hash
	EntryCount, FileBytes int64
	Name                  string
	Version               int
	StoredAt              time.Time
	// omissions stay encoded, so that trees can be compared with ==.
	omissions string
}

func (s *Store) decodeNamedTree(fields wire.Fields) Tree {
	tree := Tree{
		Name: fields.Text(1), Version: int(fields.Int(2)), Hash: decodeHash(fields.Bytes(3)),
		StoredAt: time.UnixMilli(fields.Int(4)), EntryCount: fields.Int(6), FileBytes: fields.Int(7),
		omissions: fields.Text(8),
	}
	s.recent.add(tree)
	return tree
}

// FindTree resolves a name such as "docs", "docs@3" or "docs@2026-01-05", or returns ErrNotFound.
func (s *Store) FindTree(ctx context.Context, name string) (Tree, error) {
	response, err := s.unary(ctx, "cairn.v1.TreeService/GetNamedTree", wire.Message{}.Text(1, name))
	return s.decodeNamedTree(response.Message(1)), err
}

// Trees iterates over the latest version of each named tree, by name. An error ends the iteration.
func (s *Store) Trees(ctx context.Context) iter.Seq2[Tree, error] {
	return paged(ctx, s, "cairn.v1.TreeService/ListNamedTrees", s.decodeNamedTree, func(token string) wire.Message {
		return wire.Message{}.Int(1, treesPage).Text(2, token)
	})
}

// TreeVersions iterates over the versions of a named tree, newest first. An error ends the iteration.
func (s *Store) TreeVersions(ctx context.Context, name string) iter.Seq2[Tree, error] {
	return paged(ctx, s, "cairn.v1.TreeService/ListTreeVersions", s.decodeNamedTree, func(token string) wire.Message {
		return wire.Message{}.Text(1, name).Int(2, treesPage).Text(3, token)
	})
}

// Blobs iterates over all blobs, by hash. An error ends the iteration.
func (s *Store) Blobs(ctx context.Context) iter.Seq2[Digest, error] {
	return paged(ctx, s, "cairn.v1.BlobService/List", decodeDigest, func(token string) wire.Message {
		return wire.Message{}.Text(2, token)
	})
}

func paged[T any](
	ctx context.Context, s *Store, method string, decode func(wire.Fields) T, request func(token string) wire.Message,
) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for token := ""; ; {
			page, err := s.unary(ctx, method, request(token))
			if err != nil {
				yield(*new(T), err)
				return
			}
			for _, fields := range page.Messages(1) {
				if !yield(decode(fields), nil) {
					return
				}
			}
			if token = page.Text(2); token == "" {
				return
			}
		}
	}
}
