package files

import (
	"errors"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"unicode/utf8"
)

// directRoute decides when a file travels through /files/{name}, which needs neither a lookup nor a session. A proxy
// may block the route, so every use has a fallback under /api/v1.
type directRoute struct{ skipsLeft atomic.Int64 }

var errUseFallback = errors.New("the direct route cannot be used")

// Proxies remove empty and dot segments, and some decode or refuse these characters.
var fragileName = regexp.MustCompile(`(^|/)\.{0,2}(/|$)|[\\%?#\p{Cc}]`)

// use calls fallBack if the route cannot be used for this name, or if direct returns errUseFallback.
func (r *directRoute) use(name string, direct func(path string) error, fallBack func() error) error {
	if len(name) > nameBytesMax || !utf8.ValidString(name) || fragileName.MatchString(name) || r.skipsLeft.Add(-1) >= 0 {
		return fallBack()
	}
	if err := direct("/files/" + strings.ReplaceAll(url.PathEscape(name), "%2F", "/")); err != errUseFallback {
		return err
	}
	err := fallBack()
	if err == nil {
		// Only this success shows that the route was at fault, and not the request.
		r.skipsLeft.Store(skippedCalls)
	}
	return err
}
