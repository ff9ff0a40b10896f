package files

import (
	"cmp"
	"context"
	"crypto/rand"
	"net/http"
	"net/url"
	"strconv"
)

// CopyOptions are the options of Copy.
type CopyOptions struct {
	// Version is that of the source; 0 for the latest.
	Version int
	// ContentType is that of the source by default.
	ContentType string
	// IfExists and IfMatch concern the new name, as in UploadOptions.
	IfExists string
	IfMatch  string
}

// Copy gives newName the content, type and S3 headers of one version of a file, without transferring or storing it
// again. It adds no version if newName has them already.
func (c *Client) Copy(ctx context.Context, fileID, newName string, options CopyOptions) (*FileInfo, error) {
	if err := checkFileName(newName); err != nil {
		return nil, err
	}
	fileID, err := c.idOf(ctx, fileID)
	if err != nil {
		return nil, err
	}
	query := url.Values{}
	if options.Version != 0 {
		query.Set("version", strconv.Itoa(options.Version))
	}
	var copied FileInfo
	var source struct {
		FileInfo
		S3Headers map[string]string `json:"s3_headers"`
	}
	if _, err := c.calls.data(ctx, call{method: http.MethodGet, path: pathOf(query, "files", fileID, "info")}, &source); err != nil {
		return nil, err
	}
	request := map[string]any{
		"file_name": newName, "manifest": source.Manifest, "if_exists": cmp.Or(options.IfExists, IfExistsVersion),
	}
	if contentType := cmp.Or(options.ContentType, source.ContentType); contentType != "" {
		request["content_type"] = contentType
	}
	if source.S3Headers != nil {
		request["s3_headers"] = source.S3Headers
	}
	add := call{method: http.MethodPost, path: pathOf(nil, "files", "stored")}.withJSON(request)
	add.header.Set("Idempotency-Key", rand.Text())
	if options.IfMatch != "" {
		condition, err := c.calls.condition(ctx, options.IfMatch)
		if err != nil {
			return nil, err
		}
		add.header["If-Match"] = condition["If-Match"]
	}
	if _, err := c.calls.data(ctx, add, &copied); err != nil {
		return nil, err
	}
	return copied.withEntryType(), nil
}
