package cairn

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"time"
)

// destination is the directory of a checkout. Only write may be called concurrently.
type destination struct {
	CheckoutOptions
	root    *os.Root
	ignored patterns
	// omitted matches what the syncs of the tree, of the previous one and of the directory left out.
	omitted []matcher
	// excludedByVersion matches what the caller of the tree's sync chose to leave out. It is nil with DeleteExcluded.
	excludedByVersion matcher
	// base is that of the record. known also has the states of Previous.
	base  directoryBase
	known knownStates
	// directories has the location of each visited path: itself, one that is staged, or "" if it may not be written to.
	directories map[string]string
	staged      []replacement
	conflicts   []string
}

// change is a file or link to write at location. existing is what it may replace there, or nil.
type change struct {
	Entry
	location string
	existing fs.FileInfo
}

func (d *destination) excludes(name string, isDirectory bool) bool {
	return d.Exclude != nil && d.Exclude(name) || d.ignored.match(name, isDirectory)
}

func (d *destination) excludesAtOrAbove(name string, isDirectory bool) bool {
	for above := name; above != "."; above = path.Dir(above) {
		if d.excludes(above, isDirectory || above != name) {
			return true
		}
	}
	return false
}

func (d *destination) warn(message string) {
	if d.OnWarning != nil {
		d.OnWarning(message)
	}
}

func temporaryBeside(name string) string {
	var unique [16]byte
	rand.Read(unique[:])
	return path.Join(path.Dir(name), ".cairn-"+hex.EncodeToString(unique[:])+".part")
}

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

// plan creates the directories, records the conflicts, and returns what remains to be written.
func (d *destination) plan(ctx context.Context, entries []Entry) (changes []change, err error) {
	for _, entry := range entries {
		directory := path.Dir(entry.Path)
		if entry.Kind == EmptyDirectory {
			directory = entry.Path
		}
		if d.ignored.match(entry.Path, entry.Kind == EmptyDirectory) {
			continue
		}
		parent, err := d.makeDirectory(ctx, directory)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		if parent == "" || entry.Kind == EmptyDirectory || d.excludes(entry.Path, false) {
			continue
		}
		location := path.Join(parent, path.Base(entry.Path))
		existing, err := d.lstat(location)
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
		case existing == nil || hasKind(entry, existing) && (d.Overwrite || d.isUntouched(ctx, entry.Path, existing)):
			changes = append(changes, change{entry, location, existing})
		case !hasKind(entry, existing) && d.mayRemove(ctx, entry.Path, d.Overwrite):
			changes = append(changes, change{entry, d.stage(entry.Path), nil})
		default:
			d.conflicts = append(d.conflicts, entry.Path)
		}
	}
	return changes, nil
}

// makeDirectory also creates the parents, and follows no link. The location is "" if it may not be written to.
func (d *destination) makeDirectory(ctx context.Context, name string) (location string, err error) {
	if location, isKnown := d.directories[name]; isKnown {
		return location, nil
	}
	defer func() { d.directories[name] = location }()
	parent, err := d.makeDirectory(ctx, path.Dir(name))
	if err != nil || parent == "" || d.excludes(name, true) {
		return "", err
	}
	location = path.Join(parent, path.Base(name))
	switch existing, err := d.lstat(location); {
	case err != nil:
		return "", err
	case existing == nil:
	case existing.IsDir():
		return location, nil
	case d.mayRemove(ctx, name, d.Overwrite):
		location = d.stage(name)
	default:
		d.conflicts = append(d.conflicts, name)
		return "", nil
	}
	return location, d.root.Mkdir(location, 0o777)
}

func (d *destination) matches(ctx context.Context, entry Entry, existing fs.FileInfo) bool {
	found := fileEntry(entry.Path, existing.Mode())
	hasMode := found.ReadOnly == entry.ReadOnly && (found.Executable == entry.Executable || runtime.GOOS == "windows")
	// Correcting the time in place would also change the file's other names, which may be outside the directory.
	if entry.Kind == File && (!hasMode || !hasTime(entry, existing) && hasHardLinks(existing)) {
		return false
	}
	return d.hasContent(ctx, entry, existing)
}

// isUntouched reports whether a file or link has the content that a base gives it.
func (d *destination) isUntouched(ctx context.Context, name string, existing fs.FileInfo) bool {
	return slices.ContainsFunc(d.statesAt(name, existing), func(s pathState) bool { return d.hasContent(ctx, s.Entry, existing) })
}

// hasContent counts what it cannot read as different.
func (d *destination) hasContent(ctx context.Context, entry Entry, existing fs.FileInfo) bool {
	if entry.Kind == Symlink {
		target, err := d.root.Readlink(entry.Path)
		return err == nil && filepath.ToSlash(target) == entry.Target
	}
	if !hasKind(entry, existing) || existing.Size() != entry.Digest.Size {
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

func hasKind(entry Entry, existing fs.FileInfo) bool {
	return entry.Kind == File && existing.Mode().IsRegular() || entry.Kind == Symlink && existing.Mode()&fs.ModeSymlink != 0
}

func isUnchanged(before, now fs.FileInfo) bool {
	return os.SameFile(before, now) && before.Size() == now.Size() && before.ModTime().Equal(now.ModTime())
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
	temporary := temporaryBeside(change.location)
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
	switch current, err := d.lstat(change.location); {
	case err != nil:
		return err
	case current != nil && change.existing == nil:
		// Another program has created it, or the file system does not distinguish two names of the tree.
		return &fs.PathError{Op: "checkout", Path: change.Path, Err: fs.ErrExist}
	case current != nil && !d.Overwrite && !isUnchanged(change.existing, current):
		return modifiedError(change.Path)
	}
	return d.root.Rename(temporary, change.location)
}

func modifiedError(name string) error {
	return &fs.PathError{Op: "checkout", Path: name, Err: errors.New("modified during the checkout")}
}

func (d *destination) create(name string, change change, fill func(io.Writer) error) error {
	mode := modeOf(change.Entry)
	if change.existing != nil {
		mode &= 0o700
	}
	file, err := d.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	if err = fill(file); err == nil && change.existing != nil {
		inheritPermissions(file, change.Entry, change.existing)
	}
	// A power failure must not replace the old content with an incomplete file.
	if err == nil && (change.existing != nil || change.location != change.Path) {
		err = file.Sync()
	}
	return cmp.Or(err, file.Close(), d.setTime(name, change.Entry))
}
