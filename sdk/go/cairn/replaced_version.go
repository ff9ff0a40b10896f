// The version that a named sync replaces. What it has excluded stays out, which the server checks again at the commit.

package cairn

import (
	"context"
	"fmt"
	"path"
	"strings"

	"github.com/lumeofs/lumeofs-go-sdk/internal/pb"
	"github.com/lumeofs/lumeofs-go-sdk/internal/wire"
)

// replacedVersion is empty for a new name, and for a caller that may only write.
type replacedVersion struct {
	Tree
	// above are its ignore files above the folder that the sync replaces.
	above ignoreFiles
}

// findReplaced fails if the version's ignore files exclude the folder, which is empty for the whole tree.
func (s *Store) findReplaced(ctx context.Context, name, folder string) (replacedVersion, error) {
	none := replacedVersion{above: func(string) *patterns { return nil }}
	if name == "" {
		return none, nil
	}
	latest, err := s.FindTree(ctx, name)
	if code := CodeOf(err); code == CodeNotFound || code == CodePermissionDenied {
		return none, nil
	} else if err != nil {
		return none, err
	}
	above, err := s.readStoredIgnoreFiles(ctx, latest.Hash, folder, nil, false)
	if err == nil && withParents(above.decide)(path.Clean(folder), true) {
		err = folderError(name, folder)
	}
	return replacedVersion{latest, above}, err
}

// findGuards returns the directory's base, if that is of this name and folder, and the fields with which the server refuses
// to drop what the directory has not seen.
func findGuards(found directoryBase, options SyncOptions) (base directoryBase, guards wire.Message, err error) {
	// A directory that is no copy of the folder may only create it.
	expected, isTree := Sum(nil).Hash, true
	if found.Name == options.Name && found.Folder == options.Into {
		base = found
	}
	guards = guards.Bool(pb.EditNamedTreeRequestReplace, options.Replace).Int(pb.EditNamedTreeRequestBaseVersion, int64(base.Version))
	if found.Name != options.Name || !found.IsCheckout || options.Replace {
		return base, guards, err
	}
	if base.IsCheckout {
		expected, isTree = base.digest()
	}
	if !isTree {
		err = errorWithReason("failed_precondition", fmt.Sprintf("the directory's checkout of %s is unfinished: "+
			"repeat it, or set Replace to discard what the directory lacks", options.Name), ReasonUnseenChanges)
	}
	return base, guards.Bytes(pb.EditNamedTreeRequestExpectedDigest, expected[:]), err
}

// refuseExposed fails if the entries add a path that the version excludes, and that the caller has not included since.
// earlier are the version's entries in the folder. All paths are those of the whole tree.
func (s *Store) refuseExposed(
	ctx context.Context, latest replacedVersion, earlier, entries []Entry, local *localIgnoreFiles, options SyncOptions,
) error {
	inside, err := s.readStoredIgnoreFiles(ctx, latest.Hash, "", earlier, true)
	if err != nil {
		return err
	}
	relative := func(name string) (string, bool) {
		if options.Into == "" {
			return name, true
		}
		return strings.CutPrefix(name, options.Into+"/")
	}
	older := ignoreFiles(func(folder string) *patterns {
		if rules := inside(folder); rules != nil {
			return rules
		}
		return latest.above(folder)
	})
	// Deleting a line withdraws it. A directory that lacks the whole file has probably never had it.
	newer := ignoreFiles(func(folder string) *patterns {
		if own, isInside := relative(folder + "/"); isInside && local.read(path.Join(local.own, own)) != nil {
			return local.read(path.Join(local.own, own))
		}
		return older(folder)
	})
	recorded, given := compilePatterns(latest.Omissions().Patterns), compilePatterns(options.Ignore)
	var exposed string
	isExposed := withParents(func(name string, isDirectory bool) (bool, bool) {
		own, isInside := relative(name)
		if _, isMeant := given.decide(own, isDirectory); isMeant && isInside || path.Base(name) == ignoreFileName {
			return false, false
		}
		exposed = name
		wasListed, wasMatched := older.decide(name, isDirectory)
		isListed, isMatched := newer.decide(name, isDirectory)
		// Where an ignore file has excluded the entry, it alone decides, even if a pattern has repeated its line.
		if wasListed {
			return isListed, true
		}
		isRecorded, _ := recorded.decide(name, isDirectory)
		return isRecorded && (isListed || !isMatched || wasMatched), true
	})
	for _, entry := range entries {
		if _, isOld := findEntry(earlier, entry.Path); isOld || !isExposed(entry.Path, entry.Kind == EmptyDirectory) {
			continue
		}
		own, isInside := relative(exposed)
		if !isInside {
			return folderError(options.Name, options.Into)
		}
		return exclusionError("%q was excluded from %s@%d: add it to %s, or publish it with %q in Ignore",
			own, latest.Name, latest.Version, ignoreFileName, "!/"+own)
	}
	return local.err
}

func folderError(name, folder string) error {
	return exclusionError("%s excludes %q: choose another folder, or withdraw the pattern in a sync of the whole", name, folder)
}

func exclusionError(format string, values ...any) error {
	return errorWithReason("failed_precondition", fmt.Sprintf(format, values...), "excluded_entry")
}

// isDamage reports whether stored content is lost or malformed. A new version must be able to replace it.
func isDamage(err error) bool {
	code := CodeOf(err)
	return code == CodeNotFound || code == CodeInvalidArgument || code == CodeCorrupt
}
