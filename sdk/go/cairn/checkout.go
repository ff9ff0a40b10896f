// All changes go through an os.Root, which no path or concurrently created link can escape.

package cairn

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lumeofs/lumeofs-go-sdk/internal/bridge"
)

// CheckoutOptions configure Checkout. By default it replaces and removes only the unchanged entries of the directory's base.
type CheckoutOptions struct {
	// Path is the only folder of the tree that the directory gets. A link that leads out of it is not created.
	Path string
	// Previous is another base: a tree that the directory was checked out from or synced to, and that its .cairn may not
	// record. Entries that still have its content are replaced or removed without Overwrite.
	Previous Hash
	// Export neither uses nor records a base in .cairn. Only an export can write a tree that has entries of that name.
	Export bool
	// Overwrite replaces files, links and empty directories that differ from the tree, and removes the edited files of
	// the base that the tree lacks.
	Overwrite bool
	// Delete removes all paths that the tree lacks, once all of the tree has been written.
	Delete bool
	// DeleteExcluded also allows removing what the syncs of the tree, of Previous and of the directory left out, and what
	// a .cairnignore of the tree or the directory lists.
	DeleteExcluded bool
	// Exclude reports whether to leave a path and everything below it untouched. Paths are relative, with slashes.
	Exclude func(path string) bool
	// Ignore leaves untouched what matches these .gitignore patterns, which are relative to the directory.
	Ignore []string
	// OnWarning is called for an incomplete version, for each link that leads out of Path, and for each removed file
	// that was edited locally.
	OnWarning func(message string)
}

// ConflictError lists the paths that Checkout was not allowed to replace or remove. It has written everything else.
type ConflictError struct{ Paths []string }

func (e *ConflictError) Error() string {
	return fmt.Sprintf("kept %q, which differs from the tree (conflicts: %d): "+
		"move it away, or set CheckoutOptions.Overwrite to discard local changes",
		e.Paths[0], len(e.Paths))
}

// Checkout writes a tree to a directory, which it creates if necessary. It validates the whole tree first, downloads
// only files that differ, and renames each into place once it is verified. It then removes the unchanged entries of the
// directory's base that the tree lacks, and records the tree in .cairn as the new base.
// The server keeps the tree meanwhile. If a cache has evicted part of it, Checkout fails with ErrNotFound, and writes nothing.
//
// If this Store has recently returned a named version with that hash, Checkout acts like CheckoutVersion.
func (s *Store) Checkout(ctx context.Context, tree Hash, directory string, options CheckoutOptions) error {
	return s.CheckoutVersion(ctx, s.recent.find(tree), directory, options)
}

// CheckoutVersion is Checkout for a named version. It preserves what the version's sync left out. If that sync could not
// read a path that the checkout covers, it writes the rest, and fails with ReasonNotStored.
func (s *Store) CheckoutVersion(ctx context.Context, tree Tree, directory string, options CheckoutOptions) error {
	if err := checkFolder(options.Path); err != nil {
		return err
	}
	defer s.holdTree(ctx, tree.Hash)()
	isEvictable := false
	if tree.Name == "" {
		// A tier cannot tell while its upstream is away, and may still have the tree.
		isEvictable, _ = s.isCache(ctx)
	}
	entries, err := s.readPath(ctx, tree.Hash, scope(options.Path))
	if tree.Name != "" {
		err = asLost(err)
	} else if isEvictable && isLost(err) {
		err = evictedTree(tree.Hash)
	}
	if err != nil {
		return err
	}
	if options.Path != "" && len(entries) == 0 {
		return bridge.NamedError("not_found", fmt.Sprintf("the tree has no folder %q", options.Path))
	} else if options.Path != "" && entries[0].Path == options.Path && entries[0].Kind != EmptyDirectory {
		return invalid("%q is not a folder of the tree", options.Path)
	}
	header := headerOf(tree, options.Path)
	header.IsCheckout = true
	var base directoryBase
	if !options.Export {
		if base, err = s.findCheckoutBase(ctx, directory, header); err != nil {
			return err
		}
	}
	mayRemove := options.Delete || options.Overwrite || options.Previous != (Hash{}) || len(base.states) > 0 && !base.isRecorded(header)
	stored := ignoreFiles(func(string) *patterns { return nil })
	obeysIgnoreFiles := mayRemove && !options.DeleteExcluded
	if obeysIgnoreFiles {
		if stored, err = s.readStoredIgnoreFiles(ctx, tree.Hash, options.Path, entries, false); err != nil {
			return err
		}
	}
	entries, outwardLinks := belowFolder(entries, options.Path)
	for _, entry := range entries {
		_, err := filepath.Localize(entry.Path)
		if err != nil || filepath.ToSlash(entry.Target) != entry.Target || filepath.VolumeName(entry.Target) != "" {
			return invalid("this operating system cannot represent %q", entry.Path)
		}
		if !options.Export && inRecord.MatchString(entry.Path) {
			return bridge.NamedError("failed_precondition",
				fmt.Sprintf("the tree has %q, where a working copy keeps its record: check it out with Export", entry.Path))
		}
	}
	use := keepsLocal
	if options.Delete || options.Overwrite {
		use = destroysLocal
	}
	if err := checkIgnore(options.Ignore, directory, entries, use); err != nil {
		return err
	}
	target := &destination{
		CheckoutOptions: options, ignored: compilePatterns(options.Ignore), directories: map[string]string{".": "."},
		base: base, known: knownStates{},
	}
	var previous []Entry
	if options.Previous != (Hash{}) {
		previous, err = s.readPath(ctx, options.Previous, scope(options.Path))
		if CodeOf(err) == CodeNotFound || isLost(err) {
			return fmt.Errorf("the previous tree is gone, perhaps pruned, so nothing was written: omit Previous. If the "+
				"directory has no base, check out into an empty one or set Overwrite, which also replaces local edits (%w)", err)
		} else if err != nil {
			return fmt.Errorf("the previous tree: %w", err)
		}
		previous, _ = belowFolder(previous, options.Path)
	}
	target.known.add(base.states)
	target.known.add(statesOf(previous))
	local := newLocalIgnoreFiles(directory)
	if !options.DeleteExcluded {
		saved, err := readSavedOmissions(directory)
		if err != nil {
			return err
		}
		byTree := withParents(func(name string, isDirectory bool) (bool, bool) {
			return stored.decide(path.Join(options.Path, name), isDirectory)
		})
		target.omitted = []matcher{
			byTree,
			saved.matcher(),
			tree.Omissions().matcher().below(options.Path),
			s.recent.find(options.Previous).Omissions().matcher().below(options.Path),
		}
		byVersion := tree.Omissions().exclusions().matcher().below(options.Path)
		target.excludedByVersion = func(name string, isDirectory bool) bool {
			return byVersion(name, isDirectory) || byTree(name, isDirectory)
		}
	}
	if obeysIgnoreFiles {
		// Read the local files that a write may replace.
		for _, entry := range entries {
			if path.Base(entry.Path) == ignoreFileName {
				local.decide(entry.Path, false)
			}
		}
		if local.err != nil {
			return local.err
		}
		target.omitted = append(target.omitted, withParents(local.decide))
	}
	var kept Omissions
	for _, name := range outwardLinks {
		target.warn(fmt.Sprintf("did not create the link %q, which leads out of the folder", name))
		// The directory may have it from the sync that has stored it.
		if _, wasWritten := findEntry(previous, name); !wasWritten {
			kept.Paths = append(kept.Paths, name)
		}
	}
	target.omitted = append(target.omitted, kept.matcher(), func(name string, _ bool) bool { return inRecord.MatchString(name) })
	if tree.Omissions().Incomplete {
		target.warn("this version is incomplete: its sync could not store every entry intact")
	}
	if isEvictable && s.lacksContent(ctx, entries, directory, *target) {
		return cmp.Or(ctx.Err(), evictedTree(tree.Hash))
	}
	if err := os.MkdirAll(directory, 0o777); err != nil {
		return err
	}
	if target.root, err = os.OpenRoot(directory); err != nil {
		return err
	}
	defer target.root.Close()
	defer target.discardStaged()
	// The base covers each change before that is made, so an interruption never turns one into a local edit.
	if err := target.record(directory, header, entries, outwardLinks, false); err != nil {
		return err
	}
	changes, err := target.plan(ctx, entries)
	if err != nil {
		return err
	}
	if err := s.apply(ctx, target, changes); err != nil {
		return err
	}
	if err := target.commitStaged(ctx); err != nil {
		return err
	}
	left, err := target.removeExtras(ctx, entries)
	if err = cmp.Or(err, local.err); err != nil {
		return err
	}
	if err := target.record(directory, header, entries, append(left, outwardLinks...), true); err != nil {
		return err
	}
	if len(target.conflicts) > 0 {
		return &ConflictError{Paths: target.conflicts}
	}
	return target.refuseUnread(tree)
}

// refuseUnread fails if the version lacks a path of the checkout because its sync could not read it.
func (d *destination) refuseUnread(tree Tree) error {
	for _, name := range tree.Omissions().UnreadPaths {
		what, advice := "more paths than it can list", "use a complete version"
		if !scope(name).has(d.Path) {
			own := strings.TrimPrefix(name, d.Path+"/")
			if !scope(d.Path).has(name) || d.excludesAtOrAbove(own, false) || d.excludesAtOrAbove(own, true) {
				continue
			}
			advice += fmt.Sprintf(", or put %q in Ignore", "/"+own)
		}
		if name != "" {
			what = fmt.Sprintf("%q", name)
		}
		message := fmt.Sprintf("%s@%d lacks %s, which its sync could not read: %s", tree.Name, tree.Version, what, advice)
		return errorWithReason("failed_precondition", message, ReasonNotStored)
	}
	return nil
}

// belowFolder takes the entries at and below a folder. It returns those below it with relative paths, and apart from
// them the links that lead out of it.
func belowFolder(entries []Entry, folder string) (inside []Entry, outwardLinks []string) {
	if folder == "" {
		return entries, nil
	}
	for _, entry := range entries {
		if entry.Path == folder {
			continue
		}
		entry.Path = entry.Path[len(folder)+1:]
		if entry.Kind == Symlink && !staysInside(entry.Target, strings.Count(entry.Path, "/")) {
			outwardLinks = append(outwardLinks, entry.Path)
		} else {
			inside = append(inside, entry)
		}
	}
	return inside, outwardLinks
}

func (s *Store) apply(ctx context.Context, target *destination, changes []change) error {
	files := map[Digest][]change{}
	for _, change := range changes {
		if change.Kind == File {
			files[change.Digest] = append(files[change.Digest], change)
		} else if err := target.write(change, nil); err != nil {
			return err
		}
	}
	writeAll := func(digest Digest, fill func(io.Writer) error) error {
		for _, change := range files[digest] {
			if err := target.write(change, fill); err != nil {
				return fmt.Errorf("%s: %w", change.Path, err)
			}
		}
		return nil
	}
	batches := inBatches(slices.SortedFunc(maps.Keys(files), largestFirst))
	return inParallel(ctx, len(batches), transfersMax, func(ctx context.Context, i int) error {
		if digest := batches[i][0]; isStreamed(batches[i]) {
			return writeAll(digest, func(file io.Writer) error { return asLost(s.getExactly(ctx, digest, file)) })
		}
		for blob, err := range s.GetMany(ctx, batches[i]) {
			if err != nil {
				return fmt.Errorf("%s: %w", files[blob.Digest][0].Path, asLost(err))
			}
			err = writeAll(blob.Digest, func(file io.Writer) error {
				_, err := file.Write(blob.Content)
				return err
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
}
