package cairn

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"

	"github.com/lumeofs/lumeofs-go-sdk/cairn/files"
	"github.com/lumeofs/lumeofs-go-sdk/internal/bridge"
	"github.com/lumeofs/lumeofs-go-sdk/internal/pb"
	"github.com/lumeofs/lumeofs-go-sdk/internal/wire"
)

// Upload is UploadFrom for bytes.
func (c Client) Upload(ctx context.Context, fileName string, content []byte) (string, error) {
	return c.UploadFrom(ctx, fileName, bytes.NewReader(content), UploadOptions{})
}

// UploadFrom stores a stream, or a file from its current position, and returns the file's id. An existing name gets a
// new version. Up to 1 MiB takes one request. Of a larger file, it sends only what the latest version or an interrupted
// upload lacks, and from 16 MiB what the whole store lacks.
func (c Client) UploadFrom(
	ctx context.Context, fileName string, content io.Reader, options UploadOptions,
) (string, error) {
	if file, isFile := content.(seekableFile); isFile {
		rest, err := restOf(file)
		if err != nil {
			return "", err
		}
		if size := rest.Size(); size > bridge.SmallFileBytesMax && cmp.Or(options.Size, size) == size {
			fileID, err := c.uploadChanges(ctx, fileName, rest, options)
			if err != nil {
				return "", err
			}
			if fileID != "" {
				_, err := file.Seek(size, io.SeekCurrent)
				return fileID, err
			}
		}
	}
	return c.Client.UploadFrom(ctx, fileName, content, options)
}

type seekableFile interface {
	io.ReaderAt
	io.Seeker
}

// restOf returns the bytes from the file's position, which it keeps. The result is empty for a pipe.
func restOf(file seekableFile) (*io.SectionReader, error) {
	if begin, err := file.Seek(0, io.SeekCurrent); err == nil {
		if end, err := file.Seek(0, io.SeekEnd); err == nil {
			_, err = file.Seek(begin, io.SeekStart)
			return io.NewSectionReader(file, begin, max(0, end-begin)), err
		}
	}
	return io.NewSectionReader(file, 0, 0), nil
}

// UploadFile is like Client.UploadFrom, but stores the content from its start, and tries a delta above 64 KiB.
func (s *Store) UploadFile(
	ctx context.Context, fileName string, content io.ReaderAt, options files.UploadOptions,
) (string, error) {
	size, err := sizeOf(ctx, content)
	if err != nil {
		return "", err
	}
	if options.Size != 0 && options.Size != size {
		return "", invalid("Size is %d, but the content has %d bytes", options.Size, size)
	}
	whole := io.NewSectionReader(content, 0, size)
	if size > smallBlobBytesMax {
		if fileID, err := s.uploadChanges(ctx, fileName, whole, options); fileID != "" || err != nil {
			return fileID, err
		}
	}
	return s.files.UploadFrom(ctx, fileName, whole, options)
}

// sizeOf reads the content only if it does not report its size, or does not end there.
func sizeOf(ctx context.Context, content io.ReaderAt) (size int64, err error) {
	switch sized := content.(type) {
	case interface{ Size() int64 }:
		size = sized.Size()
	case interface{ Stat() (fs.FileInfo, error) }:
		if info, err := sized.Stat(); err == nil {
			size = info.Size()
		}
	}
	if size > 0 {
		if count, err := content.ReadAt(make([]byte, 2), size-1); count == 1 && err == io.EOF {
			return size, nil
		}
	}
	digest, err := sumAll(ctx, content)
	return digest.Size, err
}

// uploadChanges sends the chunks that the server lacks. Its results are those of tryFileDelta.
func (s *Store) uploadChanges(
	ctx context.Context, fileName string, content *io.SectionReader, options UploadOptions,
) (fileID string, err error) {
	// A delta carries no other condition than IfExistsFail, with which it has no base.
	mustBeNew := options.IfExists == IfExistsFail && content.Size() >= lookedUpBytesMin
	if options.NoDelta || options.IfMatch != "" || !mustBeNew && cmp.Or(options.IfExists, IfExistsVersion) != IfExistsVersion {
		return "", nil
	}
	base, version, err := s.latestVersion(ctx, fileName)
	if err != nil || mustBeNew && base != nil {
		return "", nil
	}
	file := wire.Message{}.Text(pb.AssembleRequestFileName, fileName).
		Text(pb.AssembleRequestFileContentType, options.ContentType).Bool(pb.AssembleRequestFileFailIfExists, mustBeNew).
		Int(pb.AssembleRequestFileKnownVersion, version).
		Text(pb.AssembleRequestFileIdempotencyKey, rand.Text())
	return s.tryFileDelta(ctx, fileName, content, base, wire.Message{}.Bytes(pb.AssembleRequestHeaderFile, file), options)
}

// latestVersion returns its manifest as a base, or nil if no file has the name.
func (s *Store) latestVersion(ctx context.Context, fileName string) (base wire.Message, version int64, err error) {
	found, err := s.files.FindFile(ctx, fileName)
	if errors.Is(err, files.ErrFileNotFound) {
		return nil, 0, nil
	}
	if err != nil {
		return nil, 0, err
	}
	latest, err := s.files.GetFileInfo(ctx, found.FileID)
	if err != nil {
		return nil, 0, err
	}
	manifest, err := ParseHash(latest.Manifest)
	return wire.Message{}.Bytes(pb.StoredContentManifest, manifest[:]), int64(latest.Version), err
}
