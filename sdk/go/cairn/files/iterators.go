package files

import (
	"context"
	"iter"
	"math"
	"net/http"
)

// Files iterates over the files whose names start with the prefix, sorted bytewise. An error ends the iteration.
func (c *Client) Files(ctx context.Context, prefix string) iter.Seq2[FileEntry, error] {
	return c.files(ctx, prefix, listPage)
}

func (c *Client) files(ctx context.Context, prefix string, pageSize int) iter.Seq2[FileEntry, error] {
	return func(yield func(FileEntry, error) bool) {
		query := page(0, pageSize)
		query.Set("after", "")
		query.Set("prefix", prefix)
		for {
			var found struct {
				Files []FileEntry
				More  *bool
			}
			path := pathOf(nil, "files") + "?" + query.Encode()
			if _, err := c.calls.data(ctx, call{method: http.MethodGet, path: path}, &found); err != nil {
				yield(FileEntry{}, err)
				return
			}
			if found.More == nil {
				yield(FileEntry{}, ErrInternal.withMessage("the listing does not say whether it is complete"))
				return
			}
			for _, file := range found.Files {
				if !yield(file, nil) {
					return
				}
				query.Set("after", file.FileName)
			}
			if len(found.Files) == 0 || !*found.More {
				return
			}
		}
	}
}

// Versions iterates over a file's versions, newest first. An error ends the iteration.
func (c *Client) Versions(ctx context.Context, fileID string) iter.Seq2[FileInfo, error] {
	return func(yield func(FileInfo, error) bool) {
		fileID, err := c.idOf(ctx, fileID)
		if err != nil {
			yield(FileInfo{}, err)
			return
		}
		for number, oldest := 1, math.MaxInt; ; number++ {
			versions, err := c.ListVersions(ctx, fileID, ListOptions{Page: number, PageSize: listPage})
			if err != nil {
				yield(FileInfo{}, err)
				return
			}
			for _, info := range versions {
				// A new version shifts the pages, which then repeat entries.
				if info.Version < oldest && !yield(info, nil) {
					return
				}
				oldest = min(oldest, info.Version)
			}
			if len(versions) < listPage {
				return
			}
		}
	}
}
