package files

import (
	"bytes"
	"cmp"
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

// DownloadOptions select a version and a byte range. Zero values select all of the latest version.
type DownloadOptions struct {
	Version int
	// Start is the offset of the first byte. A Length of 0 reads to the end.
	Start  int64
	Length int64
}

// Download returns the content of a file's latest version.
func (c *Client) Download(ctx context.Context, fileID string) ([]byte, error) {
	content, err := c.Open(ctx, fileID, DownloadOptions{})
	if err != nil {
		return nil, err
	}
	defer content.Close()
	whole := content.(checkedDownload)
	buffer := bytes.NewBuffer(make([]byte, 0, min(whole.announcedBytes, reservedBytesMax)))
	_, err = whole.WriteTo(buffer)
	return buffer.Bytes(), err
}

// DownloadTo writes a file or a range of it to target, and returns the number of bytes written.
func (c *Client) DownloadTo(
	ctx context.Context, fileID string, target io.Writer, options DownloadOptions,
) (int64, error) {
	content, err := c.Open(ctx, fileID, options)
	if err != nil {
		return 0, err
	}
	defer content.Close()
	if whole, isWhole := content.(checkedDownload); isWhole {
		return whole.WriteTo(target)
	}
	// Hide ReadFrom, with which a file would use its own smaller buffer.
	plain := struct{ io.Writer }{target}
	return io.CopyBuffer(plain, struct{ io.Reader }{content}, make([]byte, readBytes))
}

// Open returns a reader for a file or a range of it. The caller must close it. If the connection breaks, the download
// resumes on the same version. A whole file is verified against its checksums, and reading fails with ErrStorage on a
// mismatch.
func (c *Client) Open(ctx context.Context, fileID string, options DownloadOptions) (io.ReadCloser, error) {
	return c.open(ctx, fileID, c.isName(fileID), options)
}

func (c *Client) open(ctx context.Context, file string, isName bool, options DownloadOptions) (io.ReadCloser, error) {
	if options.Start < 0 || options.Length < 0 {
		return nil, ErrInvalidParameter.withMessage("the start and length of a range must not be negative")
	}
	d := &download{client: c, ctx: ctx, version: options.Version, at: options.Start, end: -1}
	if options.Length > 0 {
		d.end = options.Start + options.Length
	}
	begin := d.openByID
	if isName {
		begin = d.openByName
	}
	if err := begin(file); err != nil {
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
	return checkedDownload{c.checked(ctx, d.manifest, d), d, d.announcedBytes}, nil
}

type checkedDownload struct {
	*checkedReader
	io.Closer
	announcedBytes int64
}

// download reads a file, resuming on a new connection after each interruption. All responses must have the same ETag.
type download struct {
	client  *Client
	ctx     context.Context
	fileID  string
	version int
	// at is the offset of the next byte. end is exclusive, or -1 for the end of the file.
	at, end int64
	tag     string
	// manifest comes from the first response.
	manifest manifest
	content  io.Reader
	body     io.Closer
	// begun is the offset at which the current response started.
	begun int64
	// announcedBytes is the length of the current response, or 0 if that is unknown.
	announcedBytes int64
}

func (d *download) Read(buffer []byte) (int, error) {
	if d.end >= 0 && d.at >= d.end {
		return 0, io.EOF
	}
	count, err := d.content.Read(buffer)
	d.at += int64(count)
	// Without an ETag, a resumed response might belong to different content.
	if err == nil || err == io.EOF || !hasLostServer(err) || d.at == d.begun || d.tag == "" || d.ctx.Err() != nil {
		return count, err
	}
	_ = d.body.Close()
	return count, d.open()
}

func (d *download) Close() error { return d.body.Close() }

// openByInfo restarts the download with an explicit version and manifest, for when a proxy has dropped the ETag.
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
		return errCorrupt("the download cannot be verified: does a proxy remove its ETag header?")
	}
	return d.open()
}

func (d *download) query() url.Values {
	if d.version == 0 {
		return nil
	}
	return url.Values{"version": {strconv.Itoa(d.version)}}
}

func (d *download) openByID(fileID string) error {
	d.fileID = fileID
	return d.open()
}

func (d *download) openByName(fileName string) error {
	return d.client.downloadRoute.use(fileName, d.openDirect, func() error {
		found, err := d.client.FindFile(d.ctx, fileName)
		if err != nil {
			return err
		}
		return d.openByID(found.FileID)
	})
}

// openDirect leaves the retries, and the errors of the file API, to the fallback.
func (d *download) openDirect(path string) error {
	if d.version != 0 {
		path += "?" + d.query().Encode()
	}
	opened := *d
	err := opened.request(call{path: path, isOnce: true})
	switch {
	case err == nil && opened.fileID != "" && opened.manifest.root != "":
		*d = opened
		return nil
	case err == nil:
		_ = opened.Close()
	case errors.Is(err, ErrConnectionRefused) || d.ctx.Err() != nil:
		return err
	}
	return errUseFallback
}

func (d *download) open() error { return d.request(call{path: pathOf(d.query(), "files", d.fileID)}) }

func (d *download) request(request call) error {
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
		// Only whole files are compressed, because ranges refer to uncompressed offsets.
		header.Set("Accept-Encoding", "gzip, identity;q=0.5")
	}
	if d.tag != "" {
		header.Set("If-Range", d.tag)
	}
	request.method, request.header = http.MethodGet, header
	response, err := d.client.calls.do(d.ctx, request)
	if err != nil {
		return err
	}
	named := manifestOf(response.Header)
	contentType := cmp.Or(response.Header.Get("Content-Type"), "application/octet-stream")
	if named.root == "" && !strings.HasPrefix(contentType, "application/octet-stream") {
		_ = response.Body.Close()
		return foreignContent(contentType)
	}
	d.manifest = cmp.Or(d.manifest, named)
	// A weak ETag means the same content, compressed in transit.
	tag := strings.TrimPrefix(response.Header.Get("ETag"), "W/")
	if d.tag != "" && tag != d.tag {
		_ = response.Body.Close()
		return errChanged("the file changed during the download")
	}
	content, err := d.wanted(response)
	if err != nil {
		_ = response.Body.Close()
		return err
	}
	d.tag, d.content, d.body, d.begun = tag, content, response.Body, d.at
	d.announcedBytes = max(0, response.ContentLength)
	version, _ := strconv.Atoi(response.Header.Get("Cairn-File-Version"))
	if fileID := response.Header.Get("X-File-Id"); fileID != "" && version > 0 {
		d.fileID, d.version = fileID, version
	}
	return nil
}

var contentRange = regexp.MustCompile(`^bytes (\d+)-(\d+)/(\d+|\*)$`)

// wanted extracts the requested range from a response. A cache or proxy may respond with the whole file or a different
// range, so the status and Content-Range are always checked.
func (d *download) wanted(response *http.Response) (io.Reader, error) {
	if response.ContentLength < 0 && len(response.TransferEncoding) == 0 && response.ProtoMajor < 2 {
		return nil, ErrNetwork.withMessage("the response has no length or chunked encoding, so truncation cannot be detected")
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
	header := response.Header.Get("Content-Range")
	if response.StatusCode == http.StatusPartialContent && d.isRequestedRange(contentRange.FindStringSubmatch(header)) {
		return content, nil
	}
	format := "the response is not the requested range from byte %d: status %d, %q"
	return nil, errCorrupt(format, d.at, response.StatusCode, header)
}

func (d *download) isRequestedRange(header []string) bool {
	if header == nil {
		return false
	}
	first, _ := strconv.ParseInt(header[1], 10, 64)
	last, _ := strconv.ParseInt(header[2], 10, 64)
	end := last + 1
	if header[3] != "*" {
		end, _ = strconv.ParseInt(header[3], 10, 64)
	}
	if d.end >= 0 {
		end = min(end, d.end)
	}
	return first == d.at && last+1 == end
}

// skip discards count bytes, and fails unless at least one more follows.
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
		outside := ErrInvalidParameter.withMessage("offset %d is past the end of the file, which has %d bytes", count, size)
		return nil, outside.withStatus(http.StatusRequestedRangeNotSatisfiable)
	}
	return io.MultiReader(bytes.NewReader(next), content), err
}

// gzipReader defers decompression to the first Read, so that Read reports all errors.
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

// unzipped reports invalid gzip data as an interrupted response. Connection errors pass through.
func unzipped(err error) error {
	var ours *Error
	if err == nil || err == io.EOF || errors.As(err, &ours) {
		return err
	}
	return ErrNetwork.withMessage("the response was interrupted: %v", err).causedBy(err)
}
