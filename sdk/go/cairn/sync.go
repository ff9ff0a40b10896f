package cairn

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"regexp"
	"sync"

	"github.com/lumeofs/lumeofs-go-sdk/internal/bridge"
	"github.com/lumeofs/lumeofs-go-sdk/internal/pb"
	"github.com/lumeofs/lumeofs-go-sdk/internal/wire"
)

// unfinished matches the temporary files of interrupted downloads.
var unfinished = regexp.MustCompile(`\.cairn-[0-9a-f]{32}\.part$`)

// SyncOptions configure Sync.
type SyncOptions struct {
	// Name stores the tree as the next version of a named tree, whose blobs are collected once no version needs them.
	Name string
	// Like is an earlier tree; by default the latest version of Name. Of a changed file, only the chunks are sent that
	// the file at the same path in that tree lacks.
	Like Hash
	// Exclude reports whether to leave out a path and everything below it. Paths are relative, with slashes.
	Exclude func(path string) bool
	// Ignore leaves out what matches these .gitignore patterns. They follow those of the directory's .cairnignore.
	Ignore []string
	// Into is the folder of the latest version that the directory replaces. The rest of that version stays.
	// Into and the options below require Name.
	Into string
	// Message, ExpectedVersion and MaxRemoved are as in VersionOptions.
	Message                     string
	ExpectedVersion, MaxRemoved *int
}

// Sync stores a directory as a tree, and uploads only what the server lacks. It fails on an entry that it cannot read
// or that a tree cannot represent, such as a socket or a link that leads outside. A named version records what was
// left out, up to 16 KiB of patterns and paths.
func (s *Store) Sync(ctx context.Context, directory string, options SyncOptions) (Tree, error) {
	version, err := s.sync(ctx, directory, options, false)
	return version.Tree, err
}

// SyncVersion is Sync for a Name, and also returns what the new version has removed. It needs a server of 0.11.0.
func (s *Store) SyncVersion(ctx context.Context, directory string, options SyncOptions) (NewVersion, error) {
	return s.sync(ctx, directory, options, true)
}

func (s *Store) sync(ctx context.Context, directory string, options SyncOptions, countsRemoved bool) (NewVersion, error) {
	version := VersionOptions{options.Message, options.ExpectedVersion, options.MaxRemoved}
	isNamed, isEdit := options.Name != "", countsRemoved || options.Into != "" || options.MaxRemoved != nil
	if !isNamed && (isEdit || version != VersionOptions{}) {
		return NewVersion{}, invalid("SyncVersion, Into, Message, ExpectedVersion and MaxRemoved require Name")
	}
	if err := cmp.Or(version.check(), checkFolder(options.Into)); err != nil {
		return NewVersion{}, err
	}
	if directory == "" {
		return NewVersion{}, invalid("directory is empty")
	}
	if err := checkIgnore(options.Ignore, directory, nil, sendsLocal); err != nil {
		return NewVersion{}, err
	}
	lines, err := readOwnIgnoreFile(directory)
	if err != nil {
		return NewVersion{}, err
	}
	stored, err := s.readStoredIgnoreFile(ctx, options.Name, options.Into)
	if err != nil {
		return NewVersion{}, err
	}
	// The caller's patterns come last, so that they win.
	lines = append(lines, options.Ignore...)
	var excluded []string
	ignored, ignoredAbove := compilePatterns(lines), matcher(stored.match).below(options.Into)
	entries, err := scanDirectory(ctx, directory, options.Into, func(name string, isDirectory bool) bool {
		if options.Exclude != nil && options.Exclude(name) {
			excluded = append(excluded, name)
			return true
		}
		isIgnored, isMatched := ignored.decide(name, isDirectory)
		return isIgnored || unfinished.MatchString(name) || !isMatched && ignoredAbove(name, isDirectory)
	})
	if err != nil {
		return NewVersion{}, err
	}
	root, nodes := buildTree(entries)
	earlier, files := s.earlierEntries(ctx, root.node.Hash, options), map[Digest]source{}
	for _, entry := range entries {
		if entry.Kind == File {
			location := filepath.Join(directory, entry.Path[len(options.Into):])
			file := source{path: location, like: files[entry.Digest].like}
			if at, isFound := findEntry(earlier, entry.Path); isFound {
				file.like = earlier[at].Digest.Hash
			}
			files[entry.Digest] = file
		}
	}
	ctx, release := context.WithCancel(ctx)
	defer release()
	if isNamed {
		if err := s.hold(ctx); err != nil {
			return NewVersion{}, err
		}
	}
	// The root goes last, so that an interrupted sync leaves no incomplete tree.
	last := map[Digest]source{root.node: nodes[root.node]}
	delete(nodes, root.node)
	for _, sources := range []map[Digest]source{files, nodes, last} {
		if err := s.putAll(ctx, sources, isNamed); err != nil {
			return NewVersion{}, err
		}
	}
	if !isNamed {
		if err := s.refuseEvicted(ctx, root.node.Hash); err != nil {
			return NewVersion{}, err
		}
		return NewVersion{Hash: root.node.Hash, EntryCount: root.entryCount, FileBytes: root.fileBytes}, nil
	}
	omissions := encodeOmissions(lines, excluded)
	if !isEdit {
		return s.setName(ctx, options.Name, root.node.Hash, omissions, version)
	}
	change := wire.Message{}.Bytes(pb.EditNamedTreeRequestSourceTree, root.node.Hash[:]).
		Text(pb.EditNamedTreeRequestSourcePath, options.Into).Bytes(pb.EditNamedTreeRequestOmissions, omissions)
	return s.edit(ctx, options.Name, options.Into, change, version)
}

// refuseEvicted fails if a cache has evicted the first files of a tree to admit the last.
func (s *Store) refuseEvicted(ctx context.Context, tree Hash) error {
	// A caller that may only write cannot check a tree.
	if isCache, err := s.isCache(ctx); CodeOf(err) == CodePermissionDenied {
		return nil
	} else if !isCache {
		return err
	}
	response, err := s.unary(ctx, "cairn.v1.TreeService/CheckTree",
		wire.Message{}.Bytes(pb.CheckTreeRequestTree, tree[:]).Bool(pb.CheckTreeRequestAsParts, true))
	if err == nil && response.Int(pb.CheckTreeResponseComplete) == 0 || errors.Is(err, ErrNotFound) {
		return bridge.NamedError("no_space", "the cache evicted part of the tree during the sync: enlarge the cache, or sync less")
	}
	return err
}

// earlierEntries returns the bases for deltas. If they cannot be read, whole files are sent.
func (s *Store) earlierEntries(ctx context.Context, current Hash, options SyncOptions) []Entry {
	like := options.Like
	if like == (Hash{}) && options.Name != "" {
		latest, _ := s.FindTree(ctx, options.Name)
		like = latest.Hash
	}
	if like == (Hash{}) || like == current {
		return nil
	}
	entries, _ := s.readPath(ctx, like, scope(options.Into))
	return entries
}

// hold protects the collectable blobs that later calls touch from GC, until ctx ends. Losing the hold is safe, because
// the server refuses to name a tree with missing blobs.
func (s *Store) hold(ctx context.Context) error {
	started := make(chan error, 2)
	confirm := sync.OnceFunc(func() { started <- nil })
	call := s.streamCall("cairn.v1.RetentionService/HoldParts", requests{}, func(wire.Fields) { confirm() })
	call.IsBackground = true
	go func() { started <- s.caller.Do(ctx, call) }()
	return <-started
}
