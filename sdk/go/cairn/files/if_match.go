package files

import (
	"context"
	"net/http"
	"regexp"
)

// ETag identifies this version's content, for UploadOptions.IfMatch and DeleteIfMatch. It is never empty, so the
// condition cannot get lost.
func (f FileInfo) ETag() string { return `"` + f.Manifest + `"` }

// tagPattern also accepts the weak ETag of a compressed download, which names the same manifest.
var tagPattern = regexp.MustCompile(`^(?:W/)?"?([\w:-]+)"?$`)

func matchHeader(ifMatch string) (http.Header, error) {
	if tag := tagPattern.FindStringSubmatch(ifMatch); tag != nil {
		ifMatch = `"` + tag[1] + `"`
	} else if ifMatch != "*" {
		return nil, ErrInvalidParameter.withMessage("IfMatch must be a file's ETag, its manifest, or *, not %q", ifMatch)
	}
	return http.Header{"If-Match": {ifMatch}}, nil
}

// condition is matchHeader, once the server is known to obey the header.
func (c *calls) condition(ctx context.Context, ifMatch string) (http.Header, error) {
	header, err := matchHeader(ifMatch)
	if err != nil {
		return nil, err
	}
	return header, c.requireRelease(ctx, c.readRelease)
}
