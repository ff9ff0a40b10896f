// The base that a checkout relies on, and the one that it leaves.

package cairn

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/lumeofs/lumeofs-go-sdk/cairn/files"
)

// findCheckoutBase returns the base that a checkout may rely on. Only the states of other names and folders have a source.
func (s *Store) findCheckoutBase(ctx context.Context, directory string, next baseHeader) (directoryBase, error) {
	base, err := findBase(realPath(directory))
	// The base of a working copy holds for a subfolder only if the checkout gives it that same folder.
	if err != nil || base.outer != nil && base.source() != next.source() {
		return directoryBase{}, err
	}
	if base.IsSynced && base.Tree != next.Tree {
		if isLost, err := s.hasLost(ctx, base.baseHeader); err != nil {
			return directoryBase{}, err
		} else if isLost {
			base.IsExact, base.states = false, nil
		}
	}
	usual, own := base.source(), next.source()
	for i := range base.states {
		state := &base.states[i]
		if state.source == "" {
			state.source = usual
		}
		if state.source == own {
			state.source = ""
		}
	}
	return base, nil
}

// hasLost reports whether the name has lost the version other than by a prune of old ones, as after a restore. The
// directory may then have the only copy.
func (s *Store) hasLost(ctx context.Context, base baseHeader) (bool, error) {
	isUnknown := func(err error) bool {
		return slices.Contains([]Code{CodeNotFound, CodePermissionDenied, CodeUnauthenticated}, CodeOf(err))
	}
	same, err := s.FindTree(ctx, fmt.Sprintf("%s@%d", base.Name, base.Version))
	if !isUnknown(err) {
		return base.Tree != "" && headerOf(same, "").Tree != base.Tree, err
	}
	if failure, isKnown := errors.AsType[*files.Error](err); isKnown && failure.Reason == "tree_deleted" {
		return true, nil
	}
	latest, err := s.FindTree(ctx, base.Name)
	if isUnknown(err) {
		return true, nil
	}
	return latest.Version < base.Version, err
}

// knownStates has the entries of the bases, and the directories above them, by their path in lower case.
type knownStates map[string][]pathState

func (k knownStates) add(states []pathState) {
	for _, s := range states {
		for s.Kind != absent && s.Path != "." {
			key := strings.ToLower(s.Path)
			if slices.Contains(k[key], s) {
				break
			}
			k[key] = append(k[key], s)
			s.Entry = Entry{Path: path.Dir(s.Path), Kind: EmptyDirectory}
		}
	}
}

// statesAt returns the known states of an existing entry. Another spelling counts if the disk takes it for that entry.
func (d *destination) statesAt(name string, existing fs.FileInfo) []pathState {
	return slices.DeleteFunc(slices.Clone(d.known[strings.ToLower(name)]), func(s pathState) bool {
		if s.Path == name {
			return false
		}
		other, err := d.root.Lstat(s.Path)
		return err != nil || !os.SameFile(existing, other)
	})
}

// record writes the base after a checkout of the entries. The excluded paths, and those at and below left, keep their
// states. Until the checkout has finished, any other path may have its old state or its new one.
func (d *destination) record(directory string, header baseHeader, entries []Entry, left []string, isFinished bool) error {
	header.IsExact = len(left) == 0 && d.Exclude == nil && d.ignored.isEmpty()
	if d.Export || d.base.isRecorded(header) {
		return nil
	}
	header.IsExact = header.IsExact && isFinished
	isLeft := Omissions{Paths: left}.matcher()
	before := map[string][]pathState{}
	for _, s := range d.base.states {
		before[s.Path] = append(before[s.Path], s)
	}
	var states []pathState
	add := func(after Entry, isDirectory bool) {
		old := before[after.Path]
		delete(before, after.Path)
		if len(left) > 0 && isLeft(after.Path, isDirectory) || d.excludesAtOrAbove(after.Path, isDirectory) {
			states = append(states, old...)
			return
		}
		if !isFinished {
			if old == nil {
				old = []pathState{{Path: after.Path, Kind: absent}}
			}
			states = append(states, slices.DeleteFunc(old, func(s pathState) bool {
				s.ModifiedAt = after.ModifiedAt
				return s.Entry == after
			})...)
		}
		if !isFinished || after.Kind != absent {
			states = append(states, pathState{Entry: after})
		}
	}
	for _, entry := range entries {
		add(entry, entry.Kind == EmptyDirectory)
	}
	for name, old := range before {
		if !isFinished && !d.Delete && old[0].source != "" {
			// What another name or folder has left will stay.
			states = append(states, old...)
		} else {
			add(Entry{Path: name, Kind: absent}, old[0].Kind == EmptyDirectory)
		}
	}
	if err := d.base.replace(realPath(directory), header, states); err != nil {
		return fmt.Errorf("cannot record the directory's base, which only a checkout with Export omits: %w", err)
	}
	return nil
}
