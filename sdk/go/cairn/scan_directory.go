package cairn

import (
	"cmp"
	"context"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// scanDirectory returns the entries of a directory with their digests, sorted by path. Their paths begin with
// folder, so links may lead out of it.
func scanDirectory(ctx context.Context, directory, folder string, exclude matcher) ([]Entry, error) {
	scan := directoryScan{root: directory, exclude: exclude}
	if err := scan.walk(ctx, "."); err != nil {
		return nil, err
	}
	slices.SortFunc(scan.entries, func(a, b Entry) int { return strings.Compare(a.Path, b.Path) })
	if len(scan.entries) == 0 && folder != "" {
		return []Entry{{Path: folder, Kind: EmptyDirectory}}, nil
	}
	return scan.entries, inParallel(ctx, len(scan.entries), scansMax, func(ctx context.Context, i int) error {
		entry := &scan.entries[i]
		location := filepath.Join(directory, entry.Path)
		if folder != "" {
			entry.Path = folder + "/" + entry.Path
		}
		if err := entry.check(); err != nil || entry.Kind != File {
			return err
		}
		return source{path: location}.use(func(content io.ReaderAt) (err error) {
			entry.Digest, err = sumAll(ctx, content)
			return err
		})
	})
}

type directoryScan struct {
	root    string
	exclude matcher
	entries []Entry
}

func (s *directoryScan) walk(ctx context.Context, directory string) error {
	children, err := os.ReadDir(filepath.Join(s.root, directory))
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return err
	}
	before := len(s.entries)
	for _, child := range children {
		if name := path.Join(directory, child.Name()); s.exclude == nil || !s.exclude(name, child.IsDir()) {
			if err := s.add(ctx, name, child); err != nil {
				return err
			}
		}
	}
	if len(s.entries) == before && directory != "." {
		s.entries = append(s.entries, Entry{Path: directory, Kind: EmptyDirectory})
	}
	return nil
}

func (s *directoryScan) add(ctx context.Context, name string, child fs.DirEntry) error {
	switch info, err := child.Info(); {
	case err != nil:
		return err
	case len(s.entries) >= treeEntriesMax:
		return invalid("%s has more than %d entries", s.root, treeEntriesMax)
	case info.IsDir():
		return s.walk(ctx, name)
	case info.Mode().IsRegular():
		s.entries = append(s.entries, fileEntry(name, info.Mode()))
		return nil
	case info.Mode()&fs.ModeSymlink != 0:
		target, err := os.Readlink(filepath.Join(s.root, name))
		s.entries = append(s.entries, Entry{Path: name, Kind: Symlink, Target: filepath.ToSlash(target)})
		return err
	}
	return invalid("%q is not a file, a directory or a symbolic link: exclude it", name)
}
