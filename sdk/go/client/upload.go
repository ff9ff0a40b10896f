package client

import (
	"context"
	"errors"
	"io"
	"sort"
	"unicode/utf8"
)

// UploadOptions describe what UploadFrom stores.
type UploadOptions struct {
	// Size is the number of bytes of a stream that cannot seek. Without it, the upload cannot outlive its connection.
	Size        int64
	ContentType string
	// IfExists is IfExistsVersion by default.
	IfExists string
	// Resume goes on with an upload of the same content that was broken off, by this process or another. For content that
	// can seek.
	Resume bool
}

// Upload stores bytes under a name, and returns the file's id. A name that exists gets a new version.
func (c *Client) Upload(ctx context.Context, fileName string, content []byte) (string, error) {
	return c.uploadSection(ctx, fileName, sectionOf(content), UploadOptions{})
}

// UploadFrom stores a file from where it stands, or a stream, and returns the file's id.
func (c *Client) UploadFrom(
	ctx context.Context, fileName string, content io.Reader, options UploadOptions,
) (string, error) {
	if err := checkContent(content); err != nil {
		return "", err
	}
	if file, canSeek := content.(io.ReadSeeker); canSeek {
		// Pipes have the method, and fail.
		if whole, err := restOf(file); err == nil {
			return c.uploadSection(ctx, fileName, whole, options)
		}
	}
	if options.Size == 0 {
		return c.uploadStream(ctx, fileName, content, options)
	}
	session, err := c.CreateUploadSession(ctx, options.session(fileName, options.Size))
	if err != nil {
		return "", err
	}
	if err := session.UploadRest(content); err != nil {
		return "", err
	}
	return session.Complete()
}

// checkFileName refuses invalid UTF-8, which JSON would replace, so that the file would get another name.
func checkFileName(fileName string) error {
	if utf8.ValidString(fileName) {
		return nil
	}
	return ErrInvalidParameter.saying("fileName is not valid UTF-8: %q", fileName)
}

func checkContent(content io.Reader) error {
	if content != nil {
		return nil
	}
	return ErrInvalidParameter.saying("content is nil")
}

func (o UploadOptions) session(fileName string, size int64) UploadSessionOptions {
	return UploadSessionOptions{FileName: fileName, FileSize: size, ContentType: o.ContentType, IfExists: o.IfExists}
}

func (c *Client) uploadSection(
	ctx context.Context, fileName string, whole section, options UploadOptions,
) (string, error) {
	for attempt := 1; ; attempt++ {
		// No other process knows the upload of the last attempt.
		isLast := !options.Resume || attempt == resumedUploadsMax
		var session *UploadSession
		var err error
		if !isLast {
			session, err = c.begun(ctx, fileName, whole, options)
		}
		if session == nil && err == nil {
			session, err = c.CreateUploadSession(ctx, options.session(fileName, whole.size))
		}
		if err != nil {
			return "", err
		}
		fileID, err := session.uploadMissing(whole)
		// Another process may have gone on with the same upload, or ended it.
		if err == nil || isLast || !isConflict(err) && !errors.Is(err, ErrFileNotFound) {
			return fileID, err
		}
	}
}

// begun is the upload that was broken off with most of this content, or nil.
func (c *Client) begun(
	ctx context.Context, fileName string, whole section, options UploadOptions,
) (*UploadSession, error) {
	sessions, err := c.ListUploadSessions(ctx)
	if err != nil {
		return nil, err
	}
	sort.Slice(sessions, func(i, j int) bool { return sessions[i].UploadedSize > sessions[j].UploadedSize })
	ifExists := orDefault(options.IfExists, IfExistsVersion)
	for _, session := range sessions {
		if session.UploadedSize == 0 || session.FileName != fileName || session.FileSize != whole.size ||
			session.state.IfExists != ifExists {
			continue
		}
		if isBeginning, err := session.isBeginningOf(whole); err != nil || isBeginning {
			return session, err
		}
	}
	return nil, nil
}

// uploadMissing sends what the server does not have of the whole file, and completes it.
func (s *UploadSession) uploadMissing(whole section) (string, error) {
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
	return s.Complete()
}
