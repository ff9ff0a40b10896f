// The .cairnignore files of a directory or a tree. Each applies below its folder, and the deepest one that matches a
// path decides, as in Git. Unlike in Git, they cannot exclude an ignore file: a checkout needs it to know what to preserve.

package cairn

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/lumeofs/lumeofs-go-sdk/internal/bridge"
)

const ignoreFileName = ".cairnignore"

// ignoreFiles returns the patterns of a folder's file, or nil if it has none. The top is ".".
type ignoreFiles func(folder string) *patterns

func (f ignoreFiles) decide(name string, isDirectory bool) (isExcluded, isMatched bool) {
	for folder := name; folder != "." && !isMatched; {
		folder = path.Dir(folder)
		if rules := f(folder); rules != nil && (isDirectory || path.Base(name) != ignoreFileName) {
			isExcluded, isMatched = rules.decide(strings.TrimPrefix(name, folder+"/"), isDirectory)
		}
	}
	return isExcluded, isMatched
}

// localIgnoreFiles are those of a directory, and of its parents up to the top of the working copy. Each is read once,
// when a path below it is first decided. After a file has failed, everything is excluded, and err says why.
type localIgnoreFiles struct {
	// own is the directory's path from top.
	top, own string
	files    map[string]*patterns
	err      error
}

func newLocalIgnoreFiles(directory string) *localIgnoreFiles {
	top, own := workingCopyTop(realPath(directory))
	return &localIgnoreFiles{top: top, own: own, files: map[string]*patterns{}}
}

// read takes a folder that is relative to the top.
func (l *localIgnoreFiles) read(folder string) *patterns {
	rules, isKnown := l.files[folder]
	if !isKnown && l.err == nil {
		rules, l.err = readLocalIgnoreFile(filepath.Join(l.top, folder, ignoreFileName))
		l.files[folder] = rules
	}
	return rules
}

// decide takes a path that is relative to the directory.
func (l *localIgnoreFiles) decide(name string, isDirectory bool) (isExcluded, isMatched bool) {
	isExcluded, isMatched = ignoreFiles(l.read).decide(path.Join(l.own, name), isDirectory)
	return isExcluded || l.err != nil, isMatched || l.err != nil
}

// refuseExcludedDirectory fails if the working copy excludes the directory itself.
func (l *localIgnoreFiles) refuseExcludedDirectory() error {
	isExcluded := withParents(func(name string, isDirectory bool) (bool, bool) {
		isListed, _ := ignoreFiles(l.read).decide(name, isDirectory)
		return isListed || isStateDirectory(name, isDirectory), true
	})(l.own, true)
	if l.err != nil || !isExcluded {
		return l.err
	}
	return exclusionError("the working copy %q excludes %q: change its %s, or make the directory a working copy of "+
		"its own by creating %s/ in it", l.top, l.own, ignoreFileName, stateDirectoryName)
}

// readLocalIgnoreFile follows a link, as to a .gitignore.
func readLocalIgnoreFile(name string) (*patterns, error) {
	info, err := os.Stat(name)
	switch {
	case isAbsent(err):
		return nil, nil
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, invalid("%q is not a file", name)
	}
	return readIgnoreFile(strconv.Quote(name), info.Size(), func() ([]byte, error) { return os.ReadFile(name) })
}

// readStoredIgnoreFiles reads the files among the entries of a tree, and those above its folder, which may be empty.
// With isLenient, a file that is lost or is no list of patterns counts as none.
func (s *Store) readStoredIgnoreFiles(
	ctx context.Context, tree Hash, folder string, entries []Entry, isLenient bool,
) (ignoreFiles, error) {
	var found []Entry
	for above := path.Clean(folder); above != "."; {
		above = path.Dir(above)
		at, err := s.readPath(ctx, tree, scope(path.Join(above, ignoreFileName)))
		if err != nil {
			return nil, asLost(err)
		}
		found = append(found, at...)
	}
	files, parsed := map[string]*patterns{}, map[Digest]*patterns{}
	for _, list := range [][]Entry{found, entries} {
		for _, entry := range list {
			if entry.Kind != File || path.Base(entry.Path) != ignoreFileName {
				continue
			}
			if parsed[entry.Digest] == nil {
				rules, err := readIgnoreFile(fmt.Sprintf("the stored %q", entry.Path), entry.Digest.Size,
					func() ([]byte, error) { return s.Get(ctx, entry.Digest.Hash) })
				if err != nil && !(isLenient && (isDamage(err) || CodeOf(err) == CodeTooLarge)) {
					return nil, asLost(err)
				}
				parsed[entry.Digest] = rules
			}
			files[path.Dir(entry.Path)] = parsed[entry.Digest]
		}
	}
	return func(folder string) *patterns { return files[folder] }, nil
}

func readIgnoreFile(shown string, size int64, read func() ([]byte, error)) (*patterns, error) {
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
	// Only line feeds end a line, since a name may have a carriage return. In a text without any, carriage returns do.
	separator := "\n"
	if !bytes.Contains(text, []byte(separator)) {
		separator = "\r"
	}
	return new(compilePatterns(strings.Split(string(text), separator))), nil
}
