package cairn

import (
	"context"
	"time"

	"github.com/lumeofs/lumeofs-go-sdk/internal/pb"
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
	return s.link(ctx, wire.Message{}.Bytes(pb.CreateLinkRequestBlob, hash[:]), lifetime)
}

// FileLink signs a link that reads one version of a file, given by id or name. Version 0 is the one that is latest now.
func (s *Store) FileLink(ctx context.Context, file string, version int, lifetime time.Duration) (Link, error) {
	return s.FileLinkWith(ctx, file, lifetime, FileLinkOptions{Version: version})
}

// FileLinkOptions are the options of FileLinkWith.
type FileLinkOptions struct {
	Version int
	// Inline serves the stored content type for display. Scripts do not run.
	Inline bool
	// DownloadAs serves the stored content type as a download under this name.
	DownloadAs string
	// StableFor makes the same call return the same URL throughout each period of this length, and lets browsers cache the
	// file until the link ends. The lifetime counts from the start of the period, and must be longer.
	StableFor time.Duration
}

// FileLinkWith is FileLink with options.
func (s *Store) FileLinkWith(ctx context.Context, file string, lifetime time.Duration, options FileLinkOptions) (Link, error) {
	target := wire.Message{}.Text(pb.CreateLinkRequestFileName, file).
		Int(pb.CreateLinkRequestFileVersion, int64(options.Version)).Bool(pb.CreateLinkRequestFileInline, options.Inline).
		Text(pb.CreateLinkRequestFileDownloadAs, options.DownloadAs)
	request := wire.Message{}.Bytes(pb.CreateLinkRequestFile, target).
		Int(pb.CreateLinkRequestStableSeconds, int64(options.StableFor/time.Second))
	if options != (FileLinkOptions{Version: options.Version}) {
		if err := s.requireCurrentServer(ctx); err != nil {
			return Link{}, err
		}
	}
	return s.link(ctx, request, lifetime)
}

// UploadTerms describe the one file that a link stores.
type UploadTerms struct {
	Name     string
	BytesMax int64
	// ContentType is the type that the upload must have; empty for any.
	ContentType string
	// Overwrite lets the link add versions. Otherwise it works only while no file has the name.
	Overwrite bool
}

// FileUploadLink signs a link that accepts a PUT, or a resumable upload, of one file.
func (s *Store) FileUploadLink(ctx context.Context, terms UploadTerms, lifetime time.Duration) (Link, error) {
	if err := s.requireCurrentServer(ctx); err != nil {
		return Link{}, err
	}
	target := wire.Message{}.Text(pb.CreateLinkRequestUploadFileName, terms.Name).
		Int(pb.CreateLinkRequestUploadFileBytesMax, terms.BytesMax).
		Text(pb.CreateLinkRequestUploadFileContentType, terms.ContentType).
		Bool(pb.CreateLinkRequestUploadFileOverwrite, terms.Overwrite)
	return s.link(ctx, wire.Message{}.Bytes(pb.CreateLinkRequestUploadFile, target), lifetime)
}

// TreeLink signs a link that reads the files of a tree.
func (s *Store) TreeLink(ctx context.Context, tree Hash, lifetime time.Duration) (Link, error) {
	return s.link(ctx, wire.Message{}.Bytes(pb.CreateLinkRequestTree, tree[:]), lifetime)
}

// UploadLink signs a link that accepts a PUT of exactly this blob.
func (s *Store) UploadLink(ctx context.Context, digest Digest, lifetime time.Duration) (Link, error) {
	return s.link(ctx,
		wire.Message{}.Bytes(pb.CreateLinkRequestUpload,
			wire.Message{}.Bytes(pb.CreateLinkRequestUploadHash, digest.Hash[:]).
				Int(pb.CreateLinkRequestUploadSizeBytes, digest.Size)), lifetime)
}

func (s *Store) link(ctx context.Context, target wire.Message, lifetime time.Duration) (link Link, err error) {
	request := target.Int(pb.CreateLinkRequestExpiresIn, int64(lifetime/time.Second))
	err = s.unaryWith(ctx, "cairn.v1.AccessService/CreateLink", request, func(response wire.Fields, server string) error {
		link = Link{URL: server + "/" + response.Text(pb.CreateLinkResponsePath),
			ExpiresAt: time.UnixMilli(response.Int(pb.CreateLinkResponseExpiresAtMs))}
		return nil
	})
	return link, err
}
