package files

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"unicode/utf8"

	"github.com/lumeofs/lumeofs-go-sdk/internal/bridge"
	"github.com/lumeofs/lumeofs-go-sdk/internal/filestamp"
)

// UploadOptions configure UploadFrom.
type UploadOptions struct {
	// Size is the length of a non-seekable stream. Without it, the upload fails if its connection breaks.
	// Content of another length is refused.
	Size        int64
	ContentType string
	// IfExists is IfExistsVersion by default.
	IfExists string
	// Resume makes an upload of any size begin with a copy of an unfinished upload of the same content, started by any
	// process, as one above 1 MiB does by default. The content must be seekable.
	Resume bool
	// IfMatch makes the upload fail with failed_precondition unless the latest version has this content. It is
	// FileInfo.ETag(), the ETag of a download, or * for any existing file. A non-seekable stream then needs a Size.
	IfMatch string
	// NoDelta makes the client of cairn.Connect send all of the content, even if the server has similar files.
	NoDelta bool
}

// Upload stores bytes under a name, and returns the file's id. An existing name gets a new version.
func (c *Client) Upload(ctx context.Context, fileName string, content []byte) (string, error) {
	return c.uploadSection(ctx, fileName, sectionOf(content), UploadOptions{})
}

// UploadFrom stores a stream, or a file from its current position, and returns the file's id.
func (c *Client) UploadFrom(
	ctx context.Context, fileName string, content io.Reader, options UploadOptions,
) (string, error) {
	if err := checkContent(content); err != nil {
		return "", err
	}
	if options.IfMatch != "" {
		if _, err := c.calls.condition(ctx, options.IfMatch); err != nil {
			return "", err
		}
	}
	if file, canSeek := content.(io.ReadSeeker); canSeek {
		if whole, err := restOf(file); err == nil {
			if options.Size != 0 && options.Size != whole.size {
				return "", ErrInvalidParameter.withMessage("Size is %d, but the content has %d bytes", options.Size, whole.size)
			}
			return c.uploadSection(ctx, fileName, whole, options)
		}
	}
	if options.Size == 0 {
		if options.IfMatch != "" {
			return "", ErrInvalidParameter.withMessage("IfMatch needs the Size of a stream")
		}
		return c.uploadStream(ctx, fileName, content, options)
	}
	if options.Size > 0 && options.Size <= bridge.SmallFileBytesMax {
		return c.uploadSmall(ctx, fileName, content, options)
	}
	session, err := c.createOwnSession(ctx, options.session(fileName, options.Size), nil)
	if err != nil {
		return "", err
	}
	if err := session.UploadRest(content); err != nil {
		return "", err
	}
	return session.finish(options.IfMatch)
}

// checkFileName rejects invalid UTF-8, because JSON encoding would silently change the name.
func checkFileName(fileName string) error {
	if utf8.ValidString(fileName) {
		return nil
	}
	return ErrInvalidParameter.withMessage("fileName is not valid UTF-8: %q", fileName)
}

func checkContent(content io.Reader) error {
	if content != nil {
		return nil
	}
	return ErrInvalidParameter.withMessage("content is nil")
}

func (o UploadOptions) session(fileName string, size int64) UploadSessionOptions {
	return UploadSessionOptions{FileName: fileName, FileSize: size, ContentType: o.ContentType, IfExists: o.IfExists}
}

func (c *Client) uploadSection(
	ctx context.Context, fileName string, whole section, options UploadOptions,
) (string, error) {
	if options.Resume || whole.size > bridge.SmallFileBytesMax {
		return c.uploadInSession(ctx, fileName, whole, options, nil)
	}
	content, err := whole.open(0, whole.size)
	if err != nil {
		return "", err
	}
	options.Size = whole.size
	return c.uploadSmall(ctx, fileName, content, options)
}

// uploadInSession sends the missing bytes as the delta, unless that is nil.
func (c *Client) uploadInSession(
	ctx context.Context, fileName string, whole section, options UploadOptions, delta *bridge.Delta,
) (string, error) {
	resumes := options.Resume || whole.size > bridge.SmallFileBytesMax
	mayHaveChanged := filestamp.Watch(whole.content)
	for attempt := 1; ; attempt++ {
		// The last attempt uses a new session, to avoid racing with other processes.
		isLast := !resumes || attempt == resumedUploadsMax
		var session *UploadSession
		var err error
		if !isLast {
			session, err = c.findResumable(ctx, fileName, whole, options)
		}
		// The session's sender may be alive, so the upload continues a copy.
		if err == nil {
			session, err = c.createOwnSession(ctx, options.session(fileName, whole.size), session)
		}
		if err != nil {
			return "", err
		}
		fileID, err := session.uploadMissing(whole, delta, mayHaveChanged, options.IfMatch)
		if errors.Is(err, errTruncated) {
			return "", session.abortAsChanged()
		}
		// If the session ends during the delta, that may be the cause. The next attempt sends the bytes.
		delta = nil
		// Another process may have resumed or ended the same session.
		if err == nil || isLast || !isConflict(err) && !errors.Is(err, ErrFileNotFound) {
			return fileID, err
		}
	}
}

// findResumable returns the interrupted session with the longest prefix of this content, or nil.
func (c *Client) findResumable(
	ctx context.Context, fileName string, whole section, options UploadOptions,
) (*UploadSession, error) {
	sessions, err := c.listSessions(ctx, fileName)
	if err != nil && !errors.Is(err, ErrPermissionDenied) {
		return nil, err
	}
	slices.SortFunc(sessions, func(a, b *UploadSession) int { return cmp.Compare(b.UploadedSize, a.UploadedSize) })
	ifExists := cmp.Or(options.IfExists, IfExistsVersion)
	for _, session := range sessions {
		if session.UploadedSize == 0 || session.FileSize != whole.size ||
			session.state.IfExists != ifExists || session.state.ContentType != options.ContentType {
			continue
		}
		// Another process may have ended the session since it was listed.
		isBeginning, err := session.isBeginningOf(whole)
		if isBeginning || err != nil && !errors.Is(err, ErrFileNotFound) && !isConflict(err) {
			return session, err
		}
	}
	return nil, nil
}

// uploadMissing uploads the rest of a file whose beginning has been compared, verifies it, and completes the session.
func (s *UploadSession) uploadMissing(
	whole section, delta *bridge.Delta, mayHaveChanged func() bool, ifMatch string,
) (string, error) {
	s.confirmedBytes = s.UploadedSize
	if delta != nil {
		if isSent, err := s.sendDelta(delta); err != nil {
			return "", err
		} else if isSent && delta.IsVerified {
			return s.finish(ifMatch)
		}
	}
	most := whole.size
	if s.compression {
		most = partBytes
	}
	for s.UploadedSize < whole.size {
		start := s.UploadedSize
		part := section{content: whole.content, begin: whole.begin + start, size: min(most, whole.size-start)}
		if err := s.send(part, start); err != nil {
			return "", err
		}
	}
	if s.confirmedBytes < whole.size || mayHaveChanged() {
		if err := s.verify(whole); err != nil {
			return "", err
		}
	}
	return s.finish(ifMatch)
}

// finish completes the session. It aborts one that has lost a race, which would count against a quota until it expires.
func (s *UploadSession) finish(ifMatch string) (fileID string, err error) {
	if ifMatch == "" {
		fileID, err = s.Complete()
	} else {
		fileID, err = s.CompleteIfMatch(ifMatch)
	}
	if errors.Is(err, ErrFileAlreadyExists) || ifMatch != "" && errors.Is(err, ErrInvalidParameter) {
		_ = s.Abort()
	}
	return fileID, err
}
