package client

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
)

// DownloadOptions choose a version and a part of it. Zero values mean the newest version, and all of it.
type DownloadOptions struct {
	Version int
	// Start is the first byte, and Length the number of bytes; with 0, all to the end.
	Start  int64
	Length int64
}

// Download returns the newest version of a file.
func (c *Client) Download(ctx context.Context, fileID string) ([]byte, error) {
	content, err := c.Open(ctx, fileID, DownloadOptions{})
	if err != nil {
		return nil, err
	}
	defer content.Close()
	return io.ReadAll(content)
}

// DownloadTo writes a file, or a part of it, and returns the number of bytes.
func (c *Client) DownloadTo(
	ctx context.Context, fileID string, target io.Writer, options DownloadOptions,
) (int64, error) {
	content, err := c.Open(ctx, fileID, options)
	if err != nil {
		return 0, err
	}
	defer content.Close()
	// Files would choose a smaller buffer of their own.
	plain := struct{ io.Writer }{target}
	return io.CopyBuffer(plain, struct{ io.Reader }{content}, make([]byte, readBytes))
}

// Open begins to read a file, or a part of it. Where a connection breaks, the next one goes on; if the file has changed by
// then, and options name no version, reading fails with ErrNetwork. A whole file is checked against its checksums, and
// reading fails with ErrStorage if it differs. The caller must close the reader.
func (c *Client) Open(ctx context.Context, fileID string, options DownloadOptions) (io.ReadCloser, error) {
	if options.Start < 0 || options.Length < 0 {
		return nil, ErrInvalidParameter.saying("a part begins at 0 or later, and has no negative length")
	}
	d := &download{client: c, ctx: ctx, fileID: fileID, version: options.Version, at: options.Start, end: -1}
	if options.Length > 0 {
		d.end = options.Start + options.Length
	}
	if err := d.open(); err != nil {
		return nil, err
	}
	if options.Start > 0 || options.Length > 0 {
		return d, nil
	}
	if d.manifest.root == "" {
		_ = d.Close()
		if err := d.openByInfo(); err != nil {
			return nil, err
		}
	}
	return struct {
		io.Reader
		io.Closer
	}{c.checked(ctx, d.manifest, d), d}, nil
}

// download reads the bytes of a file over as many connections as it takes. All answers must have one entity tag.
type download struct {
	client  *Client
	ctx     context.Context
	fileID  string
	version int
	// at is the next byte, and end the first one that is not wanted, or -1.
	at, end int64
	tag     string
	// manifest is the one that the first response named.
	manifest manifest
	content  io.Reader
	answer   io.Closer
	// begun is where the present connection began.
	begun int64
}

func (d *download) Read(buffer []byte) (int, error) {
	if d.end >= 0 && d.at >= d.end {
		return 0, io.EOF
	}
	count, err := d.content.Read(buffer)
	d.at += int64(count)
	// Without a tag nobody knows whether the next answer is about the same bytes.
	if err == nil || err == io.EOF || !hasLostServer(err) || d.at == d.begun || d.tag == "" || d.ctx.Err() != nil {
		return count, err
	}
	_ = d.answer.Close()
	return count, d.open()
}

func (d *download) Close() error { return d.answer.Close() }

// openByInfo begins again where a proxy has dropped the entity tag, so that the response did not say which version it is.
func (d *download) openByInfo() error {
	var info struct {
		Version  int    `json:"version"`
		Manifest string `json:"manifest"`
	}
	lookUp := call{method: http.MethodGet, path: pathOf(d.query(), "files", d.fileID, "info")}
	if _, err := d.client.calls.data(d.ctx, lookUp, &info); err != nil {
		return err
	}
	d.version, d.manifest = info.Version, manifestNamedBy(info.Manifest, "")
	if d.manifest.root == "" {
		return ErrStorage.saying("the download cannot be checked: does a proxy remove its ETag header?")
	}
	return d.open()
}

func (d *download) query() url.Values {
	if d.version == 0 {
		return nil
	}
	return url.Values{"version": {strconv.Itoa(d.version)}}
}

func (d *download) open() error {
	header := http.Header{}
	if d.at == 0 && d.end < 0 {
		header.Set(wantManifestHeader, "1")
	}
	if d.at > 0 || d.end >= 0 {
		last := ""
		if d.end >= 0 {
			last = strconv.FormatInt(d.end-1, 10)
		}
		header.Set("Range", fmt.Sprintf("bytes=%d-%s", d.at, last))
	} else if d.client.compression {
		// Ranges count plain bytes, so only whole files are compressed.
		header.Set("Accept-Encoding", "gzip, identity;q=0.5")
	}
	if d.tag != "" {
		header.Set("If-Range", d.tag)
	}
	asked := call{method: http.MethodGet, path: pathOf(d.query(), "files", d.fileID), header: header}
	response, err := d.client.calls.do(d.ctx, asked)
	if err != nil {
		return err
	}
	named := manifestOf(response.Header)
	contentType := orDefault(response.Header.Get("Content-Type"), "application/octet-stream")
	if named.root == "" && !strings.HasPrefix(contentType, "application/octet-stream") {
		_ = response.Body.Close()
		return foreignContent(contentType)
	}
	d.manifest = orDefault(d.manifest, named)
	// A weak tag means the same content, compressed on the way.
	tag := strings.TrimPrefix(response.Header.Get("ETag"), "W/")
	if d.tag != "" && tag != d.tag {
		_ = response.Body.Close()
		return errChanged("the file has changed while it was read")
	}
	content, err := d.wanted(response)
	if err != nil {
		_ = response.Body.Close()
		return err
	}
	d.tag, d.content, d.answer, d.begun = tag, content, response.Body, d.at
	return nil
}

var contentRange = regexp.MustCompile(`^bytes (\d+)-(\d+)/(\d+|\*)$`)

// wanted cuts the part out of an answer. Caches and proxies may answer a question for a part with the whole file, or with
// what they have, so only what an answer says about itself counts.
func (d *download) wanted(response *http.Response) (io.Reader, error) {
	if response.ContentLength < 0 && len(response.TransferEncoding) == 0 && response.ProtoMajor < 2 {
		return nil, ErrNetwork.saying("something on the way sends a file without saying where it ends")
	}
	var content io.Reader = response.Body
	if response.Header.Get("Content-Encoding") == "gzip" {
		content = &gzipReader{compressed: response.Body}
	}
	if response.StatusCode == http.StatusOK {
		content, err := skip(content, d.at)
		if err != nil {
			return nil, err
		}
		if d.end >= 0 {
			content = io.LimitReader(content, d.end-d.at)
		}
		return content, nil
	}
	said := response.Header.Get("Content-Range")
	if response.StatusCode == http.StatusPartialContent && d.isAsked(contentRange.FindStringSubmatch(said)) {
		return content, nil
	}
	words := "the answer is not the part asked for, from byte %d on: status %d, %q"
	return nil, ErrStorage.saying(words, d.at, response.StatusCode, said)
}

func (d *download) isAsked(said []string) bool {
	if said == nil {
		return false
	}
	first, _ := strconv.ParseInt(said[1], 10, 64)
	last, _ := strconv.ParseInt(said[2], 10, 64)
	end := last + 1
	if said[3] != "*" {
		end, _ = strconv.ParseInt(said[3], 10, 64)
	}
	if d.end >= 0 {
		end = min(end, d.end)
	}
	return first == d.at && last+1 == end
}

// skip returns what comes after so many bytes, which must be something.
func skip(content io.Reader, count int64) (io.Reader, error) {
	if count == 0 {
		return content, nil
	}
	size, err := io.CopyN(io.Discard, content, count)
	next := make([]byte, 1)
	if err == nil {
		_, err = io.ReadFull(content, next)
	}
	if err == io.EOF {
		outside := ErrInvalidParameter.saying("the file has %d bytes, and none from %d on", size, count)
		return nil, outside.withStatus(http.StatusRequestedRangeNotSatisfiable)
	}
	return io.MultiReader(bytes.NewReader(next), content), err
}

// gzipReader begins to decompress with the first Read, so that all errors come from there.
type gzipReader struct {
	compressed io.Reader
	plain      *gzip.Reader
}

func (r *gzipReader) Read(buffer []byte) (int, error) {
	if r.plain == nil {
		plain, err := gzip.NewReader(r.compressed)
		if err != nil {
			return 0, unzipped(err)
		}
		r.plain = plain
	}
	count, err := r.plain.Read(buffer)
	return count, unzipped(err)
}

// unzipped says of damaged compression that the answer is broken. Errors of the connection stay what they are.
func unzipped(err error) error {
	var ours *Error
	if err == nil || err == io.EOF || errors.As(err, &ours) {
		return err
	}
	return ErrNetwork.saying("the answer broke off: %v", err).causedBy(err)
}
