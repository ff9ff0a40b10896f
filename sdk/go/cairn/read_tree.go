package cairn

import (
	"bytes"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/lumeofs/lumeofs-go-sdk/internal/pb"
	"github.com/lumeofs/lumeofs-go-sdk/internal/wire"
)

// ReadTree returns a tree's entries, sorted bytewise by path. It verifies every node, and fails with
// files.ErrInvalidParameter if the blob is not a valid tree.
func (s *Store) ReadTree(ctx context.Context, tree Hash) ([]Entry, error) {
	return s.readPath(ctx, tree, "")
}

// readPath returns the entries in a scope, and reads only the nodes that may have one.
func (s *Store) readPath(ctx context.Context, tree Hash, within scope) ([]Entry, error) {
	root, err := s.GetRange(ctx, tree, Range{Length: nodeBytesMax + 1})
	if err != nil {
		return nil, err
	}
	reader := treeReader{store: s, scope: within}
	if _, err := reader.read(ctx, root, "", 1); err != nil {
		return nil, fmt.Errorf("tree %v: %w", tree, err)
	}
	return slices.DeleteFunc(reader.entries, func(entry Entry) bool { return !within.has(entry.Path) }), nil
}

// scope is a path with everything below it. The empty one is the whole tree.
type scope string

func (s scope) has(name string) bool {
	rest, isPrefix := strings.CutPrefix(name, string(s))
	return s == "" || isPrefix && (rest == "" || rest[0] == '/')
}

// branch is a child whose paths sort before end, unless that is empty.
type branch struct {
	subtree
	end string
}

// branches returns the children that may have a path of the scope. end is that of their parent.
func (s scope) branches(children []subtree, end string) (wanted []branch) {
	for i, child := range children {
		next := branch{child, end}
		if i+1 < len(children) {
			next.end = children[i+1].firstPath
		}
		overlaps := func(from, to scope) bool {
			return child.firstPath < string(to) && (next.end == "" || string(from) < next.end)
		}
		// "0" follows "/".
		if s == "" || overlaps(s, s+"\x00") || overlaps(s+"/", s+"0") {
			wanted = append(wanted, next)
		}
	}
	return wanted
}

func decodeNode(node []byte) (entries []Entry, children []subtree, whole subtree, err error) {
	fields, err := wire.Parse(node)
	for _, item := range fields.Messages(pb.TreeItems) {
		entries = append(entries, decodeEntry(item))
	}
	for _, part := range fields.Messages(pb.TreeParts) {
		children = append(children, decodeSubtree(part))
	}
	canonical, whole := encodeNode(entries, children)
	if err != nil || len(node) > nodeBytesMax || !bytes.Equal(canonical, node) || entries != nil && children != nil {
		return nil, nil, whole, invalid("not a node of a tree")
	}
	return entries, children, whole, nil
}

type treeReader struct {
	store   *Store
	scope   scope
	entries []Entry
}

func (r *treeReader) read(ctx context.Context, node []byte, end string, depth int) (subtree, error) {
	entries, children, whole, err := decodeNode(node)
	if err != nil {
		return whole, err
	}
	if depth > treeHeightMax || len(r.entries)+len(entries) > treeEntriesMax {
		return whole, invalid("more than %d levels or %d entries", treeHeightMax, treeEntriesMax)
	}
	for _, entry := range entries {
		if err := r.add(entry); err != nil {
			return whole, err
		}
	}
	return whole, r.readChildren(ctx, r.scope.branches(children, end), depth+1)
}

func (r *treeReader) readChildren(ctx context.Context, children []branch, depth int) error {
	var digests []Digest
	for _, child := range children {
		if child.node.Size <= 0 || child.node.Size > nodeBytesMax {
			return invalid("a node has %d bytes", child.node.Size)
		}
		digests = append(digests, child.node)
	}
	for blob, err := range r.store.GetMany(ctx, digests) {
		if err != nil {
			return asLost(err)
		}
		found, err := r.read(ctx, blob.Content, children[0].end, depth)
		if err != nil {
			return err
		}
		if found != children[0].subtree {
			return invalid("node %v disagrees with its parent", blob.Digest.Hash)
		}
		children = children[1:]
	}
	return nil
}

func (r *treeReader) add(entry Entry) error {
	if err := entry.check(); err != nil {
		return err
	}
	if count := len(r.entries); count > 0 && r.entries[count-1].Path >= entry.Path {
		return invalid("%q is repeated or out of order", entry.Path)
	}
	for parent := path.Dir(entry.Path); parent != "."; parent = path.Dir(parent) {
		if _, isEntry := findEntry(r.entries, parent); isEntry {
			return invalid("%q is below the entry %q", entry.Path, parent)
		}
	}
	r.entries = append(r.entries, entry)
	return nil
}
