package client

import (
	"context"
	"io"
	"net/http"
)

// FindFile returns the file with this name, or ErrFileNotFound.
func (c *Client) FindFile(ctx context.Context, fileName string) (*FileEntry, error) {
	if err := checkFileName(fileName); err != nil {
		return nil, err
	}
	// A name sorts before all others that start with it.
	for file, err := range c.files(ctx, fileName, 1) {
		if err != nil {
			return nil, err
		}
		if file.FileName != fileName {
			break
		}
		return &file, nil
	}
	return nil, ErrFileNotFound.withMessage("no file is named %q", fileName).withStatus(http.StatusNotFound)
}

// OpenByName is like Open, but takes the file's name.
func (c *Client) OpenByName(ctx context.Context, fileName string, options DownloadOptions) (io.ReadCloser, error) {
	file, err := c.FindFile(ctx, fileName)
	if err != nil {
		return nil, err
	}
	return c.Open(ctx, file.FileID, options)
}
