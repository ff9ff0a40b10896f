// The file .cairnignore at the top of a directory or a tree. One that cannot be read fails the sync.

package cairn

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/lumeofs/lumeofs-go-sdk/internal/bridge"
)

const ignoreFileName = ".cairnignore"

func readOwnIgnoreFile(directory string) ([]string, error) {
	name := filepath.Join(directory, ignoreFileName)
	info, err := os.Stat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, invalid("%q is not a file", name)
	}
	lines, err := readIgnoreFile(strconv.Quote(name), info.Size(), func() ([]byte, error) { return os.ReadFile(name) })
	// A pattern such as .* must not keep the file from the team.
	if compilePatterns(lines).match(ignoreFileName, false) {
		lines = append(lines, "!/"+ignoreFileName)
	}
	return lines, err
}

// readStoredIgnoreFile returns the patterns of a name's latest version for a sync into a folder. A caller that may only
// write gets none.
func (s *Store) readStoredIgnoreFile(ctx context.Context, name, folder string) (patterns, error) {
	if folder == "" {
		return nil, nil
	}
	latest, err := s.FindTree(ctx, name)
	if code := CodeOf(err); code == CodeNotFound || code == CodePermissionDenied {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	found, err := s.readPath(ctx, latest.Hash, ignoreFileName)
	if len(found) == 0 || found[0].Path != ignoreFileName || found[0].Kind != File {
		return nil, asLost(err)
	}
	shown, digest := fmt.Sprintf("the %s of %s", ignoreFileName, name), found[0].Digest
	lines, err := readIgnoreFile(shown, digest.Size, func() ([]byte, error) { return s.Get(ctx, digest.Hash) })
	stored := compilePatterns(lines)
	if stored.match(folder, true) {
		return nil, bridge.NamedError("failed_precondition", fmt.Sprintf("%s excludes %q", shown, folder))
	}
	return stored, asLost(err)
}

func readIgnoreFile(shown string, size int64, read func() ([]byte, error)) ([]string, error) {
	if size > ignoreFileBytesMax {
		return nil, bridge.NamedError("too_large", fmt.Sprintf("%s has more than %d bytes", shown, ignoreFileBytesMax))
	}
	text, err := read()
	if err != nil {
		return nil, err
	}
	if !utf8.Valid(text) || bytes.IndexByte(text, 0) >= 0 {
		return nil, invalid("%s is not UTF-8 text: save it as UTF-8", shown)
	}
	return strings.FieldsFunc(string(text), func(r rune) bool { return r == '\r' || r == '\n' }), nil
}
