package cairn

import (
	"context"
	"iter"
	"time"

	"github.com/lumeofs/lumeofs-go-sdk/internal/pb"
	"github.com/lumeofs/lumeofs-go-sdk/internal/wire"
)

// Tree describes a stored tree. Name, Version and StoredAt are set only for a named one.
type Tree struct {
	Hash                  Hash
	EntryCount, FileBytes int64
	Name                  string
	Version               int
	StoredAt              time.Time
	// Message says why a version exists.
	Message string
	// AtOrBefore is set by PathVersions if the version before was removed, and may have made the change. Message is then
	// empty.
	AtOrBefore bool
	// omissions stay encoded, so that trees can be compared with ==.
	omissions string
}

func (s *Store) decodeNamedTree(fields wire.Fields) Tree {
	tree := Tree{
		Name: fields.Text(pb.NamedTreeName), Version: int(fields.Int(pb.NamedTreeVersion)),
		Hash:     decodeHash(fields.Bytes(pb.NamedTreeTree)),
		StoredAt: time.UnixMilli(fields.Int(pb.NamedTreeStoredAtMs)), EntryCount: fields.Int(pb.NamedTreeItemCount),
		FileBytes: fields.Int(pb.NamedTreeFileBytes),
		Message:   fields.Text(pb.NamedTreeMessage),
		omissions: fields.Text(pb.NamedTreeOmissions),
	}
	s.recent.add(tree)
	return tree
}

// FindTree resolves a name such as "docs", "docs@3" or "docs@2026-01-05", or returns ErrNotFound.
func (s *Store) FindTree(ctx context.Context, name string) (Tree, error) {
	response, err := s.unary(ctx, "cairn.v1.TreeService/GetNamedTree",
		wire.Message{}.Text(pb.GetNamedTreeRequestName, name))
	return s.decodeNamedTree(response.Message(pb.GetNamedTreeResponseTree)), err
}

// Trees iterates over the latest version of each named tree, by name. An error ends the iteration.
func (s *Store) Trees(ctx context.Context) iter.Seq2[Tree, error] {
	return paged(ctx, s, treeListing, s.decodeNamedTree, func(token string) wire.Message {
		return wire.Message{}.Int(pb.ListNamedTreesRequestPageSize, treesPage).Text(pb.ListNamedTreesRequestPageToken, token)
	})
}

// TreeVersions iterates over the versions of a named tree, newest first. An error ends the iteration.
func (s *Store) TreeVersions(ctx context.Context, name string) iter.Seq2[Tree, error] {
	return paged(ctx, s, versionListing, s.decodeNamedTree, func(token string) wire.Message {
		return wire.Message{}.Text(pb.ListTreeVersionsRequestName, name).
			Int(pb.ListTreeVersionsRequestPageSize, treesPage).Text(pb.ListTreeVersionsRequestPageToken, token)
	})
}

// Blobs iterates over all blobs, by hash. An error ends the iteration.
func (s *Store) Blobs(ctx context.Context) iter.Seq2[Digest, error] {
	return paged(ctx, s, blobListing, decodeDigest, func(token string) wire.Message {
		return wire.Message{}.Text(pb.ListRequestPageToken, token)
	})
}

// listing is a method with pages, and the fields of its response.
type listing struct {
	method           string
	items, nextToken wire.Number
}

var (
	treeListing = listing{
		"cairn.v1.TreeService/ListNamedTrees", pb.ListNamedTreesResponseTrees, pb.ListNamedTreesResponseNextPageToken,
	}
	versionListing = listing{
		"cairn.v1.TreeService/ListTreeVersions", pb.ListTreeVersionsResponseTrees, pb.ListTreeVersionsResponseNextPageToken,
	}
	blobListing = listing{
		"cairn.v1.BlobService/List", pb.ListResponseDigests, pb.ListResponseNextPageToken,
	}
)

func paged[T any](
	ctx context.Context, s *Store, list listing, decode func(wire.Fields) T, request func(token string) wire.Message,
) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for token := ""; ; {
			page, err := s.unary(ctx, list.method, request(token))
			if err != nil {
				yield(*new(T), err)
				return
			}
			for _, fields := range page.Messages(list.items) {
				if !yield(decode(fields), nil) {
					return
				}
			}
			if token = page.Text(list.nextToken); token == "" {
				return
			}
		}
	}
}
