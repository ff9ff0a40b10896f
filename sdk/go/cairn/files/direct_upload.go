package files

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
)

var headerValue = regexp.MustCompile(`^([!-~]([ -~]*[!-~])?)?$`)

// uploadSmall stores content of options.Size in one request, or else in a session.
func (c *Client) uploadSmall(
	ctx context.Context, fileName string, source io.Reader, options UploadOptions,
) (fileID string, err error) {
	buffer := bytes.NewBuffer(make([]byte, 0, options.Size+1+bytes.MinRead))
	if _, err := buffer.ReadFrom(io.LimitReader(source, options.Size+1)); err != nil {
		return "", err
	}
	content := buffer.Bytes()
	if int64(len(content)) != options.Size {
		return "", ErrInvalidParameter.withMessage("Size is %d, but the content has another length", options.Size)
	}
	err = c.uploadRoute.use(fileName, func(path string) (err error) {
		fileID, err = c.uploadDirect(ctx, path, fileName, content, options)
		return err
	}, func() (err error) {
		fileID, err = c.uploadInSession(ctx, fileName, sectionOf(content), options, nil)
		return err
	})
	return fileID, err
}

// uploadDirect sends an idempotency key, by which the server recognizes a retry. A session has no such key, so after a
// lost response it returns errUseFallback only if the file has not been stored.
func (c *Client) uploadDirect(
	ctx context.Context, path, fileName string, content []byte, options UploadOptions,
) (string, error) {
	put, err := c.directCall(path, content, options)
	if err != nil {
		return "", err
	}
	var stored FileEntry
	send := func(isOnce bool) error {
		put.isOnce = isOnce
		_, err := c.calls.data(ctx, put, &stored)
		if mayRefuseRoute(err) || err == nil && stored.FileID == "" {
			return errUseFallback
		}
		return err
	}
	// Without retries, a refusal proves that nothing was stored.
	lost := send(true)
	if !hasLostServer(lost) && !isConflict(lost) || errors.Is(lost, ErrConnectionRefused) || ctx.Err() != nil {
		return stored.FileID, lost
	}
	// A session also gets through a link that breaks before a whole file has crossed it.
	if err := send(false); err != errUseFallback && !wasInterrupted(err) || ctx.Err() != nil {
		return stored.FileID, err
	}
	if c.mayBeLatest(ctx, fileName, content) {
		return "", lost
	}
	return "", errUseFallback
}

func (c *Client) directCall(path string, content []byte, options UploadOptions) (put call, err error) {
	if !headerValue.MatchString(options.ContentType) {
		return put, errUseFallback
	}
	put = call{method: http.MethodPut, path: path, header: http.Header{}}
	if options.IfMatch != "" {
		if put.header, err = matchHeader(options.IfMatch); err != nil {
			return put, err
		}
	}
	put.header.Set("Idempotency-Key", rand.Text())
	put.header.Set("Cairn-Checksum", fmt.Sprintf("sha256:%x", sha256.Sum256(content)))
	if options.ContentType != "" {
		put.header.Set("Content-Type", options.ContentType)
	}
	if options.IfExists != "" {
		put.path += "?if_exists=" + url.QueryEscape(options.IfExists)
	}
	if c.compression {
		if shorter := compressed(content); shorter != nil {
			content = shorter
			put.header.Set("Content-Encoding", "gzip")
		}
	}
	return put.withBytes(content), nil
}

// mayRefuseRoute reports whether a proxy may have refused the route. If the request is at fault, the session fails
// in the same way.
func mayRefuseRoute(err error) bool {
	var e *Error
	refusals := []int{
		http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusRequestEntityTooLarge,
		http.StatusUnsupportedMediaType, http.StatusNotImplemented,
	}
	return errors.As(err, &e) && e.Status != 0 && (e.Status <= http.StatusBadRequest || slices.Contains(refusals, e.Status))
}

func wasInterrupted(err error) bool {
	var e *Error
	return errors.As(err, &e) && e.Status == 0 && e.Is(ErrNetwork)
}

// mayBeLatest returns false only if the latest version of the name is known not to have this content.
func (c *Client) mayBeLatest(ctx context.Context, fileName string, content []byte) bool {
	found, err := c.FindFile(ctx, fileName)
	if err != nil {
		return !errors.Is(err, ErrFileNotFound)
	}
	if found.FileSize != int64(len(content)) {
		return false
	}
	var latest bytes.Buffer
	_, err = c.DownloadTo(ctx, found.FileID, &latest, DownloadOptions{Version: found.Version})
	return err != nil || bytes.Equal(latest.Bytes(), content)
}
