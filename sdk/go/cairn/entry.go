package cairn

import (
	"io/fs"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/lumeofs/lumeofs-go-sdk/internal/pb"
	"github.com/lumeofs/lumeofs-go-sdk/internal/wire"
	"google.golang.org/protobuf/encoding/protowire"
)

// Kind is the type of an entry.
type Kind int

// The kinds of entries. Directories that are not empty are implicit.
const (
	File Kind = iota
	Symlink
	EmptyDirectory
)

// Entry is one item of a tree.
type Entry struct {
	// Path is relative to the root, with slashes.
	Path string
	Kind Kind
	// Target is set for a symbolic link, and the remaining fields for a file.
	Target               string
	Digest               Digest
	Executable, ReadOnly bool
	// ModifiedAt is zero unless the tree records times.
	ModifiedAt time.Time
}

func fileEntry(name string, mode fs.FileMode) Entry {
	return Entry{Path: name, Executable: mode&0o100 != 0, ReadOnly: mode&0o200 == 0}
}

func (e Entry) encode() wire.Message {
	item := wire.Message{}.Text(pb.VirtualFsItemRelativePath, e.Path)
	if e.Kind != File {
		return item.Text(pb.VirtualFsItemSymlinkTarget, e.Target).
			Bool(pb.VirtualFsItemEmptyDirectory, e.Kind == EmptyDirectory)
	}
	item = item.Bytes(pb.VirtualFsItemDigest, e.Digest.encode()).Bool(pb.VirtualFsItemIsExecutable, e.Executable).
		Bool(pb.VirtualFsItemIsReadonly, e.ReadOnly)
	if !e.ModifiedAt.IsZero() {
		item = item.OptionalInt(pb.VirtualFsItemModifiedAtMs, int64(protowire.EncodeZigZag(e.ModifiedAt.UnixMilli())))
	}
	return item
}

func decodeEntry(item wire.Fields) Entry {
	entry := Entry{Path: item.Text(pb.VirtualFsItemRelativePath)}
	switch {
	case item.Has(pb.VirtualFsItemSymlinkTarget):
		entry.Kind, entry.Target = Symlink, item.Text(pb.VirtualFsItemSymlinkTarget)
	case item.Has(pb.VirtualFsItemEmptyDirectory):
		entry.Kind = EmptyDirectory
	default:
		entry.Digest, entry.Executable, entry.ReadOnly = decodeDigest(item.Message(pb.VirtualFsItemDigest)),
			item.Has(pb.VirtualFsItemIsExecutable), item.Has(pb.VirtualFsItemIsReadonly)
		if item.Has(pb.VirtualFsItemModifiedAtMs) {
			entry.ModifiedAt = time.UnixMilli(protowire.DecodeZigZag(uint64(item.Int(pb.VirtualFsItemModifiedAtMs))))
		}
	}
	return entry
}

// check applies the rules of docs/reference/formats.md that concern a single entry.
func (e Entry) check() error {
	names := strings.Split(e.Path, "/")
	hasLongName := slices.ContainsFunc(names, func(name string) bool { return len(name) > nameBytesMax })
	modified := e.ModifiedAt.UnixMilli()
	switch {
	case !isRelative(e.Path) || !fs.ValidPath(e.Path) || e.Path == "." || hasLongName:
		return invalid("a tree cannot have the path %q", e.Path)
	case e.Kind == Symlink && !(isRelative(e.Target) && staysInside(e.Target, len(names)-1)):
		return invalid("the target of link %q is invalid or may lead out of the tree: %q", e.Path, e.Target)
	case e.Digest.Size < 0 || e.Digest.Size > blobBytesMax:
		return invalid("the size of %q is out of range", e.Path)
	case !e.ModifiedAt.IsZero() && (modified < fileTimeMin || modified > fileTimeMax):
		return invalid("the time of %q is out of range", e.Path)
	}
	return nil
}

// checkPath validates an argument that names a file or folder of a tree.
func checkPath(name string) error { return Entry{Path: name}.check() }

// checkFolder also accepts "", which stands for the whole tree.
func checkFolder(name string) error {
	if name == "" {
		return nil
	}
	return checkPath(name)
}

func isRelative(text string) bool {
	return text != "" && text[0] != '/' && len(text) <= pathBytesMax && utf8.ValidString(text) && !strings.Contains(text, "\x00")
}

func staysInside(target string, depth int) bool {
	for name := range strings.SplitSeq(target, "/") {
		switch name {
		case "", ".":
		case "..":
			if depth--; depth < 0 {
				return false
			}
		default:
			// This name may be a link, so no ".." may follow it.
			depth = 0
		}
	}
	return true
}

// findEntry searches entries that are sorted by path.
func findEntry(entries []Entry, name string) (index int, isFound bool) {
	return slices.BinarySearchFunc(entries, name, func(e Entry, name string) int { return strings.Compare(e.Path, name) })
}
