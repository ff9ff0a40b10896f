package files

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"mime"
	"mime/multipart"
	"net/http"
	"net/textproto"
	"net/url"
	"strconv"
	"strings"
	"unicode"
)

// NamedContent is a file to store, of any length.
type NamedContent struct {
	FileName    string
	Content     io.Reader
	ContentType string
}

// BatchUploaded is the result for one file of a batch: its id or an error.
type BatchUploaded struct {
	FileName string
	FileID   string
	Err      error
}

// BatchDownloaded is one file of a batch.
type BatchDownloaded struct {
	FileID string
	// FileName is the suggested download name: the last path segment of the file's name.
	FileName string
	FileSize int64
	// Content must be read before advancing to the next file. Reading fails with ErrStorage on a checksum mismatch.
	Content io.Reader
}

// itemResult is the server's result for one file of a batch.
type itemResult struct {
	Code    int               `json:"code"`
	Name    string            `json:"error"`
	Message string            `json:"message"`
	Details map[string]string `json:"details"`
	Data    FileEntry         `json:"data"`
}

func (a itemResult) err() error {
	if a.Code == 0 {
		return nil
	}
	return &Error{Code: a.Code, Name: a.Name, Message: a.Message, Details: a.Details}
}

// UploadBatch stores up to 1,000 files in one request, and returns their results in order. ifExists defaults to
// IfExistsVersion. If the whole request fails, some of the files may still have been stored.
func (c *Client) UploadBatch(ctx context.Context, files []NamedContent, ifExists string) ([]BatchUploaded, error) {
	if err := checkBatch(len(files)); err != nil || len(files) == 0 {
		return nil, err
	}
	heads := make([]textproto.MIMEHeader, len(files))
	for i, file := range files {
		head, err := headOf(file)
		if err != nil {
			return nil, err
		}
		heads[i] = head
	}
	reader, writer := io.Pipe()
	defer reader.Close()
	form := multipart.NewWriter(writer)
	var hasBegun bool
	send := call{
		method: http.MethodPost,
		path:   pathOf(url.Values{"if_exists": {cmp.Or(ifExists, IfExistsVersion)}}, "files", "batch"),
		header: http.Header{"Content-Type": {form.FormDataContentType()}},
		open: func() (io.Reader, error) {
			if !hasBegun {
				go func() { writer.CloseWithError(writeForm(form, heads, files)) }()
			}
			hasBegun = true
			return reader, nil
		},
		size:   -1,
		isOnce: true,
		isSlow: true,
	}
	var found struct {
		Results []itemResult `json:"results"`
	}
	if _, err := c.calls.data(ctx, send, &found); err != nil {
		return nil, err
	}
	if len(found.Results) != len(files) {
		return nil, ErrInternal.withMessage("a batch of %d files has %d results", len(files), len(found.Results))
	}
	uploaded := make([]BatchUploaded, len(files))
	for i, result := range found.Results {
		uploaded[i] = BatchUploaded{FileName: files[i].FileName, FileID: result.Data.FileID, Err: result.err()}
	}
	return uploaded, nil
}

// uploadStream stores a stream of unknown length.
func (c *Client) uploadStream(
	ctx context.Context, fileName string, content io.Reader, options UploadOptions,
) (string, error) {
	file := NamedContent{FileName: fileName, Content: content, ContentType: options.ContentType}
	uploaded, err := c.UploadBatch(ctx, []NamedContent{file}, options.IfExists)
	if err != nil {
		return "", err
	}
	return uploaded[0].FileID, uploaded[0].Err
}

// DownloadBatch downloads up to 1,000 files in one request, and yields them in request order. An unavailable file is
// yielded with its error and the sequence continues, except after ErrNetwork or ErrInternal.
func (c *Client) DownloadBatch(ctx context.Context, fileIDs []string) iter.Seq2[BatchDownloaded, error] {
	return func(yield func(BatchDownloaded, error) bool) {
		if err := checkBatch(len(fileIDs)); err != nil || len(fileIDs) == 0 {
			if err != nil {
				yield(BatchDownloaded{}, err)
			}
			return
		}
		request := call{method: http.MethodPost, path: pathOf(nil, "files", "batch", "download")}
		request = request.withJSON(map[string]any{"file_ids": fileIDs})
		request.header.Set(wantManifestHeader, "1")
		response, err := c.calls.do(ctx, request)
		if err != nil {
			yield(BatchDownloaded{}, err)
			return
		}
		defer response.Body.Close()
		_, parameters, _ := mime.ParseMediaType(response.Header.Get("Content-Type"))
		if parameters["boundary"] == "" {
			yield(BatchDownloaded{}, foreignContent(response.Header.Get("Content-Type")))
			return
		}
		parts := multipart.NewReader(response.Body, parameters["boundary"])
		for _, fileID := range fileIDs {
			file, isLast, err := c.nextFile(ctx, parts, fileID)
			if !yield(file, err) || isLast {
				return
			}
		}
		// Only the closing boundary shows that the response is complete.
		if _, err := parts.NextRawPart(); err != io.EOF {
			yield(BatchDownloaded{}, brokenBatch(err))
		}
	}
}

func (c *Client) nextFile(
	ctx context.Context, parts *multipart.Reader, fileID string,
) (file BatchDownloaded, isLast bool, err error) {
	file.FileID = fileID
	part, err := parts.NextPart()
	if err != nil {
		return file, true, brokenBatch(err)
	}
	if part.Header.Get("X-Code") == "0" {
		named := manifestOf(http.Header(part.Header))
		if named.root == "" {
			return file, false, errCorrupt("the file cannot be verified: its part of the batch names no manifest")
		}
		file.FileName, file.Content = part.FileName(), c.checked(ctx, named, part)
		file.FileSize, _ = strconv.ParseInt(part.Header.Get("Content-Length"), 10, 64)
		return file, false, nil
	}
	var result itemResult
	if err := json.NewDecoder(io.LimitReader(part, responseBytesMax)).Decode(&result); err != nil {
		return file, true, brokenBatch(err)
	}
	return file, false, result.err()
}

func brokenBatch(err error) error {
	if ours, ok := errors.AsType[*Error](err); ok {
		return ours
	}
	return ErrNetwork.withMessage("the batch response was interrupted: %v", err).causedBy(err)
}

func writeForm(form *multipart.Writer, heads []textproto.MIMEHeader, files []NamedContent) error {
	for i, file := range files {
		part, err := form.CreatePart(heads[i])
		if err != nil {
			return err
		}
		if _, err := io.Copy(part, file.Content); err != nil {
			return err
		}
	}
	return form.Close()
}

func headOf(file NamedContent) (textproto.MIMEHeader, error) {
	if err := errors.Join(checkFileName(file.FileName), checkContent(file.Content)); err != nil {
		return nil, err
	}
	if strings.ContainsAny(file.FileName, "\r\n") {
		return nil, ErrInvalidParameter.withMessage("a form cannot carry a name with line breaks: upload this file separately")
	}
	name := fmt.Sprintf(`filename="%s"`, strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(file.FileName))
	if strings.ContainsFunc(file.FileName, unicode.IsControl) {
		name = "filename*=UTF-8''" + url.PathEscape(file.FileName)
	}
	return textproto.MIMEHeader{
		"Content-Disposition": {`form-data; name="file"; ` + name},
		"Content-Type":        {cmp.Or(file.ContentType, "application/octet-stream")},
		// Signals that %22 in the name is literal, not a browser's escape for a quote.
		"Content-Transfer-Encoding": {"binary"},
	}, nil
}

func checkBatch(count int) error {
	if count <= batchFilesMax {
		return nil
	}
	return ErrInvalidParameter.withMessage("a batch is limited to %d files, but has %d", batchFilesMax, count)
}
