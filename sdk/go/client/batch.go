package client

import (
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
	"path"
	"strconv"
	"strings"
	"unicode"
)

// NamedContent is a file to be stored, of any length.
type NamedContent struct {
	FileName    string
	Content     io.Reader
	ContentType string
}

// BatchUploaded is what became of one file of a batch: it has an id, or an error.
type BatchUploaded struct {
	FileName string
	FileID   string
	Err      error
}

// BatchDownloaded is one file of a batch.
type BatchDownloaded struct {
	FileID string
	// FileName is the name to save it under: what its name has after the last slash.
	FileName string
	FileSize int64
	// Content must be read before the next file is asked for. Reading fails with ErrStorage if it differs from its checksums.
	Content io.Reader
}

// itemAnswer is what a batch says of one file.
type itemAnswer struct {
	Code    int               `json:"code"`
	Name    string            `json:"error"`
	Message string            `json:"message"`
	Details map[string]string `json:"details"`
	Data    FileEntry         `json:"data"`
}

func (a itemAnswer) err() error {
	if a.Code == 0 {
		return nil
	}
	return &Error{Code: a.Code, Name: a.Name, Message: a.Message, Details: a.Details}
}

// UploadBatch stores up to a thousand files with one request, and returns what became of each, in order. ifExists is
// IfExistsVersion by default. If the request fails as a whole, some of the files may have been stored.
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
		path:   pathOf(url.Values{"if_exists": {orDefault(ifExists, IfExistsVersion)}}, "files", "batch"),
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
	}
	var found struct {
		Results []itemAnswer `json:"results"`
	}
	if _, err := c.calls.data(ctx, send, &found); err != nil {
		return nil, err
	}
	if len(found.Results) != len(files) {
		return nil, ErrInternal.saying("a batch of %d files has %d results", len(files), len(found.Results))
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

// DownloadBatch gives up to a thousand files with one request, in the order asked for. A file that cannot be had comes with
// its error, and the others follow; after ErrNetwork or ErrInternal nothing does.
func (c *Client) DownloadBatch(ctx context.Context, fileIDs []string) iter.Seq2[BatchDownloaded, error] {
	return func(yield func(BatchDownloaded, error) bool) {
		if err := checkBatch(len(fileIDs)); err != nil || len(fileIDs) == 0 {
			if err != nil {
				yield(BatchDownloaded{}, err)
			}
			return
		}
		asked := call{method: http.MethodPost, path: pathOf(nil, "files", "batch", "download")}
		asked = asked.withJSON(map[string]any{"file_ids": fileIDs})
		asked.header.Set(wantManifestHeader, "1")
		response, err := c.calls.do(ctx, asked)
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
		for i, fileID := range fileIDs {
			file, isLast, err := c.nextFile(ctx, parts, fileID)
			if err == errUncheckable {
				_ = response.Body.Close()
				c.downloadEach(ctx, fileIDs[i:], yield)
				return
			}
			if !yield(file, err) || isLast {
				return
			}
		}
		// Nothing else shows that the answer was whole.
		if _, err := parts.NextRawPart(); err != io.EOF {
			yield(BatchDownloaded{}, brokenBatch(err))
		}
	}
}

// errUncheckable stands for a part that names no manifest, as those of servers before 0.3.0.
var errUncheckable = errors.New("the part cannot be checked")

// downloadEach gives the files of a batch by requests of their own.
func (c *Client) downloadEach(ctx context.Context, fileIDs []string, yield func(BatchDownloaded, error) bool) {
	downloadOne := func(fileID string) (goesOn bool) {
		file := BatchDownloaded{FileID: fileID}
		var content io.ReadCloser
		info, err := c.GetFileInfo(ctx, fileID)
		if err == nil {
			content, err = c.Open(ctx, fileID, DownloadOptions{Version: info.Version})
		}
		if err != nil {
			isOwn := errors.Is(err, ErrFileNotFound) || errors.Is(err, ErrInvalidParameter) || errors.Is(err, ErrStorage)
			return yield(file, err) && isOwn
		}
		defer content.Close()
		file.FileName, file.FileSize, file.Content = path.Base(info.FileName), info.FileSize, content
		return yield(file, nil)
	}
	for _, fileID := range fileIDs {
		if !downloadOne(fileID) {
			return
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
			return file, true, errUncheckable
		}
		file.FileName, file.Content = part.FileName(), c.checked(ctx, named, part)
		file.FileSize, _ = strconv.ParseInt(part.Header.Get("Content-Length"), 10, 64)
		return file, false, nil
	}
	var answer itemAnswer
	if err := json.NewDecoder(io.LimitReader(part, answerBytesMax)).Decode(&answer); err != nil {
		return file, true, brokenBatch(err)
	}
	return file, false, answer.err()
}

func brokenBatch(err error) error {
	var ours *Error
	if errors.As(err, &ours) {
		return ours
	}
	return ErrNetwork.saying("the answer to a batch broke off: %v", err).causedBy(err)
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
		return nil, ErrInvalidParameter.saying("forms carry no names with line breaks: upload this file by itself")
	}
	name := fmt.Sprintf(`filename="%s"`, strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(file.FileName))
	if strings.ContainsFunc(file.FileName, unicode.IsControl) {
		name = "filename*=UTF-8''" + url.PathEscape(file.FileName)
	}
	return textproto.MIMEHeader{
		"Content-Disposition": {`form-data; name="file"; ` + name},
		"Content-Type":        {orDefault(file.ContentType, "application/octet-stream")},
		// Says that %22 in the name is not an escaped quote, as it is from browsers.
		"Content-Transfer-Encoding": {"binary"},
	}, nil
}

func checkBatch(count int) error {
	if count <= batchFilesMax {
		return nil
	}
	return ErrInvalidParameter.saying("a batch has at most %d files, not %d", batchFilesMax, count)
}
