// Everything that a checkout deletes. It does so only after its writes have succeeded.

package cairn

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
)

// replacement is an entry that waits under a temporary name, because one of another type has its own.
type replacement struct{ temporary, name string }

func (d *destination) stage(name string) (temporary string) {
	temporary = temporaryBeside(name)
	d.staged = append(d.staged, replacement{temporary, name})
	return temporary
}

func (d *destination) commitStaged(ctx context.Context) error {
	for ; len(d.staged) > 0; d.staged = d.staged[1:] {
		next := d.staged[0]
		if !d.mayRemove(ctx, next.name, d.Overwrite) {
			return cmp.Or(ctx.Err(), modifiedError(next.name))
		}
		if _, err := d.remove(ctx, next.name); err != nil {
			return err
		}
		if err := d.root.Rename(next.temporary, next.name); err != nil {
			return err
		}
	}
	return nil
}

func (d *destination) discardStaged() {
	for _, each := range d.staged {
		_ = d.root.RemoveAll(each.temporary)
	}
}

func (d *destination) preserves(name string, isDirectory bool) bool {
	isOmitted := slices.ContainsFunc(d.omitted, func(matches matcher) bool { return matches(name, isDirectory) })
	return isOmitted || d.excludes(name, isDirectory)
}

// mayRemove reports whether an entry may make way for one of another type.
func (d *destination) mayRemove(ctx context.Context, name string, isForced bool) bool {
	existing, err := d.root.Lstat(name)
	if err != nil || d.preserves(name, existing.IsDir()) {
		return false
	}
	if !existing.IsDir() {
		return isForced || d.isUntouched(ctx, name, existing)
	}
	children, err := d.list(name)
	mustStay := func(child fs.DirEntry) bool {
		return !d.mayRemove(ctx, path.Join(name, child.Name()), isForced && d.Delete)
	}
	return err == nil && (isForced || d.Previous != Hash{}) && !slices.ContainsFunc(children, mustStay)
}

// remove deletes an entry and everything below it, except what is preserved.
func (d *destination) remove(ctx context.Context, name string) (isGone bool, err error) {
	existing, err := d.lstat(name)
	if err = cmp.Or(err, ctx.Err()); err != nil || existing == nil {
		return existing == nil, err
	}
	if d.preserves(name, existing.IsDir()) {
		d.warnOfWithdrawn(name, existing.IsDir())
		return false, nil
	}
	if existing.IsDir() {
		if isEmpty, err := d.removeChildren(ctx, name); err != nil || !isEmpty {
			return false, err
		}
		return true, d.root.Remove(name)
	}
	_, wasWritten := findEntry(d.previous, name)
	isEdited := d.OnWarning != nil && wasWritten && !d.isUntouched(ctx, name, existing)
	if err = d.root.Remove(name); err == nil && isEdited {
		d.warn(fmt.Sprintf("removed %q, which was edited locally", name))
	}
	return true, err
}

// warnOfWithdrawn names a preserved entry of the previous tree, since its exclusion may withdraw a secret.
func (d *destination) warnOfWithdrawn(name string, isDirectory bool) {
	if d.excludedByVersion == nil || !d.excludedByVersion(name, isDirectory) || d.excludes(name, isDirectory) {
		return
	}
	_, wasWritten := findEntry(d.previous, name)
	below, _ := findEntry(d.previous, name+"/")
	if wasWritten || below < len(d.previous) && strings.HasPrefix(d.previous[below].Path, name+"/") {
		d.warn(fmt.Sprintf("kept %q of an earlier version, because this version excludes it: "+
			"delete it yourself if it was published by mistake", name))
	}
}

func (d *destination) removeChildren(ctx context.Context, directory string) (isEmpty bool, err error) {
	children, err := d.list(directory)
	isEmpty = true
	for _, child := range children {
		isGone, err := d.remove(ctx, path.Join(directory, child.Name()))
		if err != nil {
			return false, err
		}
		isEmpty = isEmpty && isGone
	}
	return isEmpty, err
}

// childrenByDirectory maps each directory of a tree to the paths of its children.
func childrenByDirectory(entries []Entry) map[string][]string {
	children := map[string][]string{".": nil}
	for _, entry := range entries {
		for name, isKnown := entry.Path, false; !isKnown; name = path.Dir(name) {
			var siblings []string
			siblings, isKnown = children[path.Dir(name)]
			children[path.Dir(name)] = append(siblings, name)
		}
	}
	return children
}

// prune removes the paths below a directory that the tree lacks.
func (d *destination) prune(ctx context.Context, directory string, wanted map[string][]string) error {
	children, err := d.list(directory)
	if err != nil {
		return err
	}
	extras := map[string]bool{}
	for _, child := range children {
		extras[path.Join(directory, child.Name())] = true
	}
	// A case-insensitive file system may list an entry of the tree in another spelling.
	var respelled []fs.FileInfo
	for _, name := range wanted[directory] {
		existing, err := d.lstat(name)
		if existing != nil && existing.IsDir() && !d.excludes(name, true) {
			err = d.prune(ctx, name, wanted)
		}
		if err != nil {
			return err
		}
		if existing != nil && !extras[name] {
			respelled = append(respelled, existing)
		}
		delete(extras, name)
	}
	for name := range extras {
		existing, err := d.lstat(name)
		if err == nil && !slices.ContainsFunc(respelled, func(other fs.FileInfo) bool { return os.SameFile(existing, other) }) {
			_, err = d.remove(ctx, name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
