// Everything that a checkout deletes. It does so only after its writes have succeeded.

package cairn

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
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
	return err == nil && (isForced || len(d.known) > 0) && !slices.ContainsFunc(children, mustStay)
}

// remove deletes an entry and everything below it, except what is preserved.
func (d *destination) remove(ctx context.Context, name string) (isGone bool, err error) {
	existing, err := d.lstat(name)
	if err = cmp.Or(err, ctx.Err()); err != nil || existing == nil {
		return existing == nil, err
	}
	if d.preserves(name, existing.IsDir()) {
		d.warnOfWithdrawn(name, existing)
		return false, nil
	}
	if existing.IsDir() {
		if isEmpty, err := d.removeChildren(ctx, name); err != nil || !isEmpty {
			return false, err
		}
		return true, d.root.Remove(name)
	}
	isEdited := d.OnWarning != nil && len(d.statesAt(name, existing)) > 0 && !d.isUntouched(ctx, name, existing)
	if err = d.root.Remove(name); err == nil && isEdited {
		d.warn(fmt.Sprintf("removed %q, which was edited locally", name))
	}
	return true, err
}

// warnOfWithdrawn names a preserved entry of a base, since its exclusion may withdraw a secret.
func (d *destination) warnOfWithdrawn(name string, existing fs.FileInfo) {
	isDirectory := existing.IsDir()
	if d.excludedByVersion == nil || !d.excludedByVersion(name, isDirectory) || d.excludes(name, isDirectory) {
		return
	}
	if len(d.statesAt(name, existing)) > 0 {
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

// withdrawal is an entry that a base has, and the tree lacks.
type withdrawal struct {
	name     string
	existing fs.FileInfo
}

// withdrawals are what a checkout finds among the entries that the tree lacks.
type withdrawals struct {
	// own has each directory after its contents.
	own []withdrawal
	// The paths of the states, in the spelling of the base. Foreign ones are of another name or folder.
	ownPaths, foreignPaths []string
}

// removeExtras removes what the tree lacks, unless there is a conflict. It returns the paths that keep their old base.
func (d *destination) removeExtras(ctx context.Context, entries []Entry) (left []string, err error) {
	wanted := childrenByDirectory(entries)
	var found withdrawals
	if len(d.known) > 0 {
		err = d.visitExtras(".", wanted, func(name string) error { return d.findWithdrawn(ctx, name, &found) })
	}
	if err != nil || len(d.conflicts) > 0 {
		return slices.Concat(d.conflicts, found.ownPaths, found.foreignPaths), err
	}
	if d.Delete {
		return nil, d.visitExtras(".", wanted, func(name string) error {
			_, err := d.remove(ctx, name)
			return err
		})
	}
	for _, each := range found.own {
		if err := d.withdraw(ctx, each); err != nil {
			return nil, err
		}
	}
	return found.foreignPaths, nil
}

// findWithdrawn examines an entry that the tree lacks. An edited file of the base is a conflict.
func (d *destination) findWithdrawn(ctx context.Context, name string, found *withdrawals) error {
	existing, err := d.lstat(name)
	if err = cmp.Or(err, ctx.Err()); err != nil || existing == nil {
		return err
	}
	states := d.statesAt(name, existing)
	// A local file in the place of the base's directory is not the base's, and neither is the reverse.
	at := slices.IndexFunc(states, func(s pathState) bool { return s.source == "" && (s.Kind == EmptyDirectory) == existing.IsDir() })
	switch {
	case at < 0:
		if at = slices.IndexFunc(states, func(s pathState) bool { return s.source != "" }); at >= 0 {
			found.foreignPaths = append(found.foreignPaths, states[at].Path)
		}
		return nil
	case d.preserves(name, existing.IsDir()):
	case existing.IsDir():
		children, err := d.list(name)
		for _, child := range children {
			err = cmp.Or(err, d.findWithdrawn(ctx, path.Join(name, child.Name()), found))
		}
		if err != nil {
			return err
		}
	case !d.Overwrite && !d.Delete && !d.isUntouched(ctx, name, existing):
		d.conflicts = append(d.conflicts, name)
	}
	found.own, found.ownPaths = append(found.own, withdrawal{name, existing}), append(found.ownPaths, states[at].Path)
	return nil
}

// withdraw leaves a directory that still has contents.
func (d *destination) withdraw(ctx context.Context, entry withdrawal) error {
	switch current, err := d.lstat(entry.name); {
	case err != nil || current == nil:
		return err
	case d.preserves(entry.name, current.IsDir()):
	case current.IsDir():
		if children, err := d.list(entry.name); err != nil || len(children) > 0 {
			return err
		}
		return d.root.Remove(entry.name)
	case !d.Overwrite && !isUnchanged(entry.existing, current):
		return modifiedError(entry.name)
	case !d.Overwrite:
		return d.root.Remove(entry.name)
	}
	_, err := d.remove(ctx, entry.name)
	return err
}

// visitExtras visits the topmost paths below a directory that the tree lacks.
func (d *destination) visitExtras(directory string, wanted map[string][]string, visit func(name string) error) error {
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
			err = d.visitExtras(name, wanted, visit)
		}
		if err != nil {
			return err
		}
		if existing != nil && !extras[name] {
			respelled = append(respelled, existing)
		}
		delete(extras, name)
	}
	for _, name := range slices.Sorted(maps.Keys(extras)) {
		existing, err := d.lstat(name)
		if err == nil && !slices.ContainsFunc(respelled, func(other fs.FileInfo) bool { return os.SameFile(existing, other) }) {
			err = visit(name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
