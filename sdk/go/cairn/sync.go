package cairn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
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
	// Ignore leaves out what matches these .gitignore patterns. They win over the .cairnignore files.
	Ignore []string
	// OnWarning is called if the tree is stored, but the directory's .cairn cannot be updated.
	OnWarning func(message string)
	// Into is the folder of the latest version that the directory replaces. The rest of that version stays.
	// Into and the options below require Name.
	Into string
	// Replace allows a version that drops changes which the directory has not seen, or that empties or halves what it
	// replaces. Without it, those are CodeFailedPrecondition, with ReasonUnseenChanges or ReasonShrinks.
	Replace bool
	// Message, ExpectedVersion and MaxRemoved are as in VersionOptions.
	Message                     string
	ExpectedVersion, MaxRemoved *int
}

// Sync stores a directory as a tree, and uploads only what the server lacks. It fails on an entry that it cannot read
// or that a tree cannot represent, such as a socket or a link that leads outside. It obeys the .cairnignore of every
// folder. A named version records what Ignore and Exclude left out, up to 16 KiB. A sync that would add what the patterns
// of the latest version excluded is CodeFailedPrecondition, unless a pattern such as "!/.env" includes it.
//
// Afterwards, the directory's .cairn has what was left out, and a named version as its base, unless it cannot be written.
func (s *Store) Sync(ctx context.Context, directory string, options SyncOptions) (Tree, error) {
	version, err := s.sync(ctx, directory, options, false)
	return version.Tree, err
}

// SyncVersion is Sync for a Name, and also returns what the new version has removed.
func (s *Store) SyncVersion(ctx context.Context, directory string, options SyncOptions) (NewVersion, error) {
	return s.sync(ctx, directory, options, true)
}

func (s *Store) sync(ctx context.Context, directory string, options SyncOptions, countsRemoved bool) (NewVersion, error) {
	version := VersionOptions{options.Message, options.ExpectedVersion, options.MaxRemoved}
	isNamed := options.Name != ""
	if !isNamed && (countsRemoved || options.Into != "" || options.Replace || version != VersionOptions{}) {
		return NewVersion{}, invalid("SyncVersion, Into, Replace, Message, ExpectedVersion and MaxRemoved require Name")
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
	local := newLocalIgnoreFiles(directory)
	if err := local.refuseExcludedDirectory(); err != nil {
		return NewVersion{}, err
	}
	var found, base directoryBase
	var guards wire.Message
	if isNamed {
		err := s.requireCurrentServer(ctx)
		if err == nil {
			found, err = findBase(realPath(directory))
		}
		if err == nil {
			base, guards, err = findGuards(found, options)
		}
		if err != nil {
			return NewVersion{}, err
		}
	}
	latest, err := s.findReplaced(ctx, options.Name, options.Into)
	if err != nil {
		return NewVersion{}, err
	}
	var excluded []string
	given := compilePatterns(options.Ignore)
	entries, err := scanDirectory(ctx, directory, options.Into, func(name string, isDirectory bool) bool {
		if isStateDirectory(name, isDirectory) {
			return true
		}
		if options.Exclude != nil && options.Exclude(name) {
			excluded = append(excluded, name)
			return true
		}
		isIgnored, isMatched := given.decide(name, isDirectory)
		if !isMatched {
			isIgnored, isMatched = local.decide(name, isDirectory)
		}
		if !isMatched {
			isIgnored, _ = latest.above.decide(path.Join(options.Into, name), isDirectory)
		}
		return isIgnored || unfinished.MatchString(name)
	})
	if err = cmp.Or(local.err, err); err != nil {
		return NewVersion{}, err
	}
	root, nodes := buildTree(entries)
	// If a base for deltas cannot be read, whole files are sent, and only the server checks the exclusions.
	var earlier []Entry
	if latest.Hash != (Hash{}) && latest.Hash != root.node.Hash {
		if earlier, err = s.readPath(ctx, latest.Hash, scope(options.Into)); err == nil {
			if err := s.refuseExposed(ctx, latest, earlier, entries, local, options); err != nil {
				return NewVersion{}, err
			}
		}
	}
	if options.Like != (Hash{}) && options.Like != root.node.Hash && options.Like != latest.Hash {
		earlier, _ = s.readPath(ctx, options.Like, scope(options.Into))
	}
	files := map[Digest]source{}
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
	stored := NewVersion{Hash: root.node.Hash, EntryCount: root.entryCount, FileBytes: root.fileBytes}
	if isNamed {
		change := guards.Bytes(pb.EditNamedTreeRequestSourceTree, root.node.Hash[:]).
			Text(pb.EditNamedTreeRequestSourcePath, options.Into).
			Bytes(pb.EditNamedTreeRequestOmissions, encodeOmissions(options.Ignore, excluded))
		stored, err = s.edit(ctx, options.Name, options.Into, change, version)
	} else {
		err = s.refuseEvicted(ctx, root.node.Hash)
	}
	if err != nil {
		return NewVersion{}, err
	}
	recorded := stored.Tree
	if found.outlastsSyncTo(options.Name) {
		recorded = Tree{}
	}
	recordSync(realPath(directory), base, recorded, entries, excluded, options)
	return stored, nil
}

// recordSync only warns of a failure, because the tree is stored. A directory that cannot be written simply has no record.
func recordSync(directory string, base directoryBase, stored Tree, entries []Entry, excluded []string, options SyncOptions) {
	warn := func(format string, err error) {
		if err != nil && options.OnWarning != nil && (base.Name != "" || !isReadOnly(err)) {
			options.OnWarning(fmt.Sprintf(format, err))
		}
	}
	header := headerOf(stored, options.Into)
	header.IsCheckout, header.IsSynced = base.IsCheckout, true
	if stored.Name != "" && !base.isRecorded(header) {
		warn("cannot record the version as the directory's base, so its next sync may be refused: %v",
			base.replace(directory, header, statesBelow(statesOf(entries), options.Into)))
	}
	warn("cannot save what this sync left out, so exclude it from a checkout too: %v",
		saveOmissions(directory, rulesOf(options.Ignore), excluded))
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
