package cairn

import (
	"context"
	"time"

	"github.com/lumeofs/lumeofs-go-sdk/internal/wire"
)

// Link is a signed URL that works without credentials. It is a secret.
type Link struct {
	URL string
	// ExpiresAt is earlier than requested if the client's credentials expire earlier.
	ExpiresAt time.Time
}

// BlobLink signs a link that reads a blob. The lifetime of any link is at most 30 days.
func (s *Store) BlobLink(ctx context.Context, hash Hash, lifetime time.Duration) (Link, error) {
	return s.link(ctx, wire.Message{}.Bytes(1, hash[:]), lifetime)
}

// FileLink signs a link that reads one version of a file, given by id or name. Version 0 is the one that is latest now.
func (s *Store) FileLink(ctx context.Context, file string, version int, lifetime time.Duration) (Link, error) {
	return s.link(ctx, wire.Message{}.Bytes(2, wire.Message{}.Text(1, file).Int(2, int64(version))), lifetime)
}

// TreeLink signs a link that reads the files of a tree.
func (s *Store) TreeLink(ctx context.Context, tree Hash, lifetime time.Duration) (Link, error) {
	return s.link(ctx, wire.Message{}.Bytes(3, tree[:]), lifetime)
}

// UploadLink signs a link that accepts a PUT of exactly this blob.
func (s *Store) UploadLink(ctx context.Context, digest Digest, lifetime time.Duration) (Link, error) {
	return s.link(ctx, wire.Message{}.Bytes(5, wire.Message{}.Bytes(1, digest.Hash[:]).Int(2, digest.Size)), lifetime)
}

func (s *Store) link(ctx context.Context, target wire.Message, lifetime time.Duration) (link Link, err error) {
	request := target.Int(6, int64(lifetime/time.Second))
	err = s.unaryWith(ctx, "cairn.v1.AccessService/CreateLink", request, func(response wire.Fields, server string) error {
		link = Link{URL: server + "/" + response.Text(1), ExpiresAt: time.UnixMilli(response.Int(2))}
		return nil
	})
	return link, err
}
