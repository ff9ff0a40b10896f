//go:build go1.25

package cas

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"strings"
	"time"
)

// destination is the directory of a checkout. Only write may be called concurrently.
type destination struct {
	CheckoutOptions
	root *os.Root
	// directories records for each visited path whether it is a real directory that may be written to.
	directories map[string]bool
	conflicts   []string
}

// change is a file or link to write. existing is what it may replace, or nil.
type change struct {
	Entry
	existing fs.FileInfo
}

func (d *destination) excludes(name string) bool { return d.Exclude != nil && d.Exclude(name) }

// lstat returns nil if nothing has this name.
func (d *destination) lstat(name string) (fs.FileInfo, error) {
	info, err := d.root.Lstat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return info, err
}

func (d *destination) list(directory string) ([]fs.DirEntry, error) {
	file, err := d.root.Open(directory)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return file.ReadDir(-1)
}

// prune removes the paths below a directory that the entries lack.
func (d *destination) prune(ctx context.Context, directory string, entries []Entry) (isEmpty bool, err error) {
	children, err := d.list(directory)
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return false, err
	}
	isEmpty = true
	for _, child := range children {
		name := path.Join(directory, child.Name())
		isRemovable := !d.excludes(name)
		if isRemovable && child.IsDir() {
			if isRemovable, err = d.prune(ctx, name, entries); err != nil {
				return false, err
			}
		}
		_, isEntry := findEntry(entries, name)
		below, _ := findEntry(entries, name+"/")
		if !isRemovable || isEntry || below < len(entries) && strings.HasPrefix(entries[below].Path, name+"/") {
			isEmpty = false
		} else if err := d.root.Remove(name); err != nil {
			return false, err
		}
	}
	return isEmpty, nil
}

// plan creates the directories, records the conflicts, and returns what remains to be written.
func (d *destination) plan(ctx context.Context, entries []Entry) (changes []change, err error) {
	for _, entry := range entries {
		directory := path.Dir(entry.Path)
		if entry.Kind == EmptyDirectory {
			directory = entry.Path
		}
		isUsable, err := d.makeDirectory(directory)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		if !isUsable || entry.Kind == EmptyDirectory || d.excludes(entry.Path) {
			continue
		}
		existing, err := d.lstat(entry.Path)
		switch {
		case err != nil:
			return nil, err
		case existing != nil && d.matches(ctx, entry, existing):
			if hasTime(entry, existing) {
				continue
			}
			if err := d.setTime(entry.Path, entry); err != nil {
				return nil, err
			}
		case existing == nil || d.mayReplace(entry.Path, existing):
			changes = append(changes, change{entry, existing})
		default:
			d.conflicts = append(d.conflicts, entry.Path)
		}
	}
	return changes, nil
}

// makeDirectory also creates the parents, and follows no link.
func (d *destination) makeDirectory(name string) (isUsable bool, err error) {
	if isUsable, isKnown := d.directories[name]; isKnown {
		return isUsable, nil
	}
	defer func() { d.directories[name] = isUsable }()
	if isUsable, err := d.makeDirectory(path.Dir(name)); err != nil || !isUsable || d.excludes(name) {
		return false, err
	}
	switch existing, err := d.lstat(name); {
	case err != nil:
		return false, err
	case existing == nil:
	case existing.IsDir():
		return true, nil
	case !d.Overwrite:
		d.conflicts = append(d.conflicts, name)
		return false, nil
	default:
		if err := d.root.Remove(name); err != nil {
			return false, err
		}
	}
	return true, d.root.Mkdir(name, 0o777)
}

// matches counts what it cannot read as different.
func (d *destination) matches(ctx context.Context, entry Entry, existing fs.FileInfo) bool {
	if entry.Kind == Symlink {
		target, err := d.root.Readlink(entry.Path)
		return err == nil && filepath.ToSlash(target) == entry.Target
	}
	found := fileEntry(entry.Path, existing.Mode())
	hasMode := found.ReadOnly == entry.ReadOnly && (found.Executable == entry.Executable || runtime.GOOS == "windows")
	if !existing.Mode().IsRegular() || existing.Size() != entry.Digest.Size || !hasMode {
		return false
	}
	// Correcting the time in place would also change the file's other names, which may be outside the directory.
	if !hasTime(entry, existing) && hasHardLinks(existing) {
		return false
	}
	file, err := d.root.Open(entry.Path)
	if err != nil {
		return false
	}
	defer file.Close()
	digest, err := SumReader(ctx, file)
	return err == nil && digest == entry.Digest
}

func (d *destination) mayReplace(name string, existing fs.FileInfo) bool {
	if !d.Overwrite || !existing.IsDir() {
		return d.Overwrite
	}
	children, err := d.list(name)
	return err == nil && len(children) == 0
}

func hasTime(entry Entry, existing fs.FileInfo) bool {
	return entry.ModifiedAt.IsZero() || entry.ModifiedAt.UnixMilli() == existing.ModTime().UnixMilli()
}

func (d *destination) setTime(name string, entry Entry) error {
	if entry.ModifiedAt.IsZero() {
		return nil
	}
	return d.root.Chtimes(name, time.Time{}, entry.ModifiedAt)
}

// write creates a link, or a file with the content from fill, under a temporary name and renames it.
func (d *destination) write(change change, fill func(io.Writer) error) (err error) {
	temporary := path.Join(path.Dir(change.Path), ".cairn-"+rand.Text()+".part")
	defer func() {
		if err != nil {
			_ = d.root.Remove(temporary)
		}
	}()
	if change.Kind == Symlink {
		err = d.root.Symlink(change.Target, temporary)
	} else {
		err = d.create(temporary, change, fill)
	}
	if err != nil {
		return err
	}
	switch current, err := d.lstat(change.Path); {
	case err != nil:
		return err
	case current != nil && change.existing == nil:
		// Another program has created it, or the file system does not distinguish two names of the tree.
		return &fs.PathError{Op: "checkout", Path: change.Path, Err: fs.ErrExist}
	case current != nil && current.IsDir():
		if err := d.root.Remove(change.Path); err != nil {
			return err
		}
	}
	return d.root.Rename(temporary, change.Path)
}

func (d *destination) create(name string, change change, fill func(io.Writer) error) error {
	mode := fs.FileMode(0o666)
	if change.Executable {
		mode |= 0o111
	}
	if change.ReadOnly {
		mode &^= 0o222
	}
	file, err := d.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	// A power failure must not replace the old content with an incomplete file.
	if err = fill(file); err == nil && change.existing != nil {
		err = file.Sync()
	}
	return cmp.Or(err, file.Close(), d.setTime(name, change.Entry))
}
