package files

import (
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

// errCannotMatch is for a server of 0.1.0, which would ignore the header.
func errCannotMatch() *Error { return errOldServer("IfMatch") }

func errOldServer(feature string) *Error {
	return ErrInvalidParameter.withMessage("this server is too old for %s", feature).
		withStatus(http.StatusNotImplemented).withReason("old_server")
}
