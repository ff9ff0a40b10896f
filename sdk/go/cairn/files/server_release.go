// The one check of a server's release. An older server ignores the fields and headers that it does not know, so a call
// that relies on a restriction makes this check first.

package files

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
)

const releaseMin = "0.12.0"

// requireRelease asks until a server has passed, since one that has failed may be upgraded meanwhile. read returns the
// server's release, or nothing if it reports none.
func (c *calls) requireRelease(ctx context.Context, read func(context.Context) (string, error)) error {
	if c.isServerCurrent.Load() {
		return nil
	}
	release, err := read(ctx)
	if err != nil {
		return err
	}
	if slices.Compare(numbersOf(release), numbersOf(releaseMin)) < 0 {
		const format = "this call needs a server of %s or later, and this one reports %s: upgrade the server first"
		return ErrInvalidParameter.withMessage(format, releaseMin, cmp.Or(release, "no release")).
			withStatus(http.StatusNotImplemented).withReason("old_server")
	}
	c.isServerCurrent.Store(true)
	return nil
}

// numbersOf returns the major and minor number, which are 0 if the text has none.
func numbersOf(release string) []int {
	var major, minor int
	_, _ = fmt.Sscanf(release, "%d.%d", &major, &minor)
	return []int{major, minor}
}

// readRelease uses the API's description, which every caller may read, and which a port without RPCs serves too.
func (c *calls) readRelease(ctx context.Context) (string, error) {
	var document struct{ Info struct{ Version string } }
	read := func(response *http.Response) error {
		text, err := textOf(response)
		if err == nil && json.Unmarshal(text, &document) != nil {
			return foreignError(response)
		}
		return err
	}
	_, err := c.do(ctx, call{method: http.MethodGet, path: pathOf(nil, "openapi.json"), read: read})
	// The caller would take this error for one about its file.
	if errors.Is(err, ErrFileNotFound) {
		return "", nil
	}
	return document.Info.Version, err
}
