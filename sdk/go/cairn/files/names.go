package files

import (
	"context"
	"io"
	"net/http"
	"regexp"
)

var idPattern = regexp.MustCompile(`^f_[0-9a-f]{12,}$`)

// isName reports whether a fileID is a name. With AcceptNames, text that lacks the form of an id is one.
func (c *Client) isName(file string) bool {
	return c.calls.config.AcceptNames && !idPattern.MatchString(file)
}

func (c *Client) idOf(ctx context.Context, file string) (string, error) {
	if !c.isName(file) {
		return file, nil
	}
	found, err := c.FindFile(ctx, file)
	if err != nil {
		return "", err
	}
	return found.FileID, nil
}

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
	return c.open(ctx, fileName, true, options)
}
