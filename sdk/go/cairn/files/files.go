package files

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// FileEntry describes a file in a listing.
type FileEntry struct {
	FileID   string `json:"file_id"`
	FileName string `json:"file_name"`
	FileSize int64  `json:"file_size"`
	Version  int    `json:"version"`
	// CreatedAt is the time of the first version, ModifiedAt of this version.
	CreatedAt  time.Time `json:"created_at"`
	ModifiedAt time.Time `json:"modified_at"`
	// ContentType is empty if the upload gave none.
	ContentType string `json:"content_type,omitempty"`
}

// FileInfo holds the details of one version of a file.
type FileInfo struct {
	FileEntry
	ChunkCount   int    `json:"chunk_count"`
	ReplicaCount int    `json:"replica_count"`
	ContentType  string `json:"content_type"`
	// Manifest is the digest of the chunk list.
	Manifest string `json:"manifest"`
}

// withEntryType fills the field that the decoder skips, because FileInfo has one of the same name.
func (f *FileInfo) withEntryType() *FileInfo {
	f.FileEntry.ContentType = f.ContentType
	return f
}

// ListOptions select a page of results. Pages start at 1, and have 20 entries by default and at most 100.
type ListOptions struct {
	Prefix   string
	Page     int
	PageSize int
}

// GetFileInfo returns the details of a file's latest version.
func (c *Client) GetFileInfo(ctx context.Context, fileID string) (*FileInfo, error) {
	fileID, err := c.idOf(ctx, fileID)
	if err != nil {
		return nil, err
	}
	request := call{method: http.MethodGet, path: pathOf(nil, "files", fileID, "info")}
	known, isKnown := c.cache.get(fileID)
	if isKnown {
		request.header = http.Header{"If-None-Match": {known.tag}}
	}
	response, err := c.calls.do(ctx, request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode == http.StatusNotModified && isKnown {
		info := known.info
		return &info, response.Body.Close()
	}
	var info FileInfo
	if err := dataOf(response, &info); err != nil {
		return nil, err
	}
	c.cache.put(fileID, response.Header.Get("ETag"), *info.withEntryType())
	return &info, nil
}

// ListFiles returns one page of files, sorted bytewise by name.
func (c *Client) ListFiles(ctx context.Context, options ListOptions) ([]FileEntry, error) {
	query := page(options.Page, options.PageSize)
	query.Set("prefix", options.Prefix)
	var found struct {
		Files []FileEntry `json:"files"`
	}
	_, err := c.calls.data(ctx, call{method: http.MethodGet, path: pathOf(query, "files")}, &found)
	return found.Files, err
}

// ListVersions returns one page of a file's versions, newest first. It ignores options.Prefix.
func (c *Client) ListVersions(ctx context.Context, fileID string, options ListOptions) ([]FileInfo, error) {
	fileID, err := c.idOf(ctx, fileID)
	if err != nil {
		return nil, err
	}
	var found struct {
		Versions []FileInfo `json:"versions"`
	}
	path := pathOf(page(options.Page, options.PageSize), "files", fileID, "versions")
	_, err = c.calls.data(ctx, call{method: http.MethodGet, path: path}, &found)
	for i := range found.Versions {
		found.Versions[i].withEntryType()
	}
	return found.Versions, err
}

// RestoreVersion restores an earlier version as the latest one.
func (c *Client) RestoreVersion(ctx context.Context, fileID string, version int) (*FileInfo, error) {
	fileID, err := c.idOf(ctx, fileID)
	if err != nil {
		return nil, err
	}
	path := pathOf(nil, "files", fileID, "versions", strconv.Itoa(version), "restore")
	var info FileInfo
	if _, err := c.calls.data(ctx, call{method: http.MethodPost, path: path, isOnce: true}, &info); err != nil {
		return nil, err
	}
	return info.withEntryType(), nil
}

// Delete removes a file and all its versions, which may get a grace period for "cairn file restore".
func (c *Client) Delete(ctx context.Context, fileID string) error {
	return c.delete(ctx, fileID, url.Values{}, nil)
}

// Purge is Delete without a grace period.
func (c *Client) Purge(ctx context.Context, fileID string) error {
	return c.delete(ctx, fileID, url.Values{"purge": {"true"}}, nil)
}

// DeleteIfMatch is Delete with the condition of UploadOptions.IfMatch.
func (c *Client) DeleteIfMatch(ctx context.Context, fileID, ifMatch string) error {
	condition, err := c.calls.condition(ctx, ifMatch)
	if err != nil {
		return err
	}
	return c.delete(ctx, fileID, url.Values{}, condition)
}

func (c *Client) delete(ctx context.Context, file string, query url.Values, condition http.Header) error {
	fileID, err := c.idOf(ctx, file)
	if err != nil {
		return err
	}
	if fileID != file {
		// A file that was renamed after the lookup is no longer the one that the caller means.
		query.Set("file_name", file)
	}
	path := pathOf(query, "files", fileID)
	_, err = c.calls.data(ctx, call{method: http.MethodDelete, path: path, header: condition, isOnce: true}, nil)
	return err
}

// page builds the query for a page. Zero values are omitted, so the server's defaults apply.
func page(number, size int) url.Values {
	query := url.Values{}
	for name, value := range map[string]int{"page": number, "page_size": size} {
		if value != 0 {
			query.Set(name, strconv.Itoa(value))
		}
	}
	return query
}
