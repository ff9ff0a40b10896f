package cairn

import (
	"bytes"
	"context"
	"fmt"
	"path"

	"github.com/lumeofs/lumeofs-go-sdk/internal/pb"
	"github.com/lumeofs/lumeofs-go-sdk/internal/wire"
)

// ReadTree returns a tree's entries, sorted bytewise by path. It verifies every node, and fails with
// files.ErrInvalidParameter if the blob is not a valid tree.
func (s *Store) ReadTree(ctx context.Context, tree Hash) ([]Entry, error) {
	root, err := s.GetRange(ctx, tree, Range{Length: nodeBytesMax + 1})
	if err != nil {
		return nil, err
	}
	reader := treeReader{store: s}
	if _, err := reader.read(ctx, root, 1); err != nil {
		return nil, fmt.Errorf("tree %v: %w", tree, err)
	}
	return reader.entries, nil
}

type treeReader struct {
	store   *Store
	entries []Entry
}

func (r *treeReader) read(ctx context.Context, node []byte, depth int) (subtree, error) {
	fields, err := wire.Parse(node)
	var entries []Entry
	var children []subtree
	for _, item := range fields.Messages(pb.TreeItems) {
		entries = append(entries, decodeEntry(item))
	}
	for _, part := range fields.Messages(pb.TreeParts) {
		children = append(children, decodeSubtree(part))
	}
	canonical, whole := encodeNode(entries, children)
	if err != nil || len(node) > nodeBytesMax || !bytes.Equal(canonical, node) || entries != nil && children != nil {
		return whole, invalid("not a node of a tree")
	}
	if depth > treeHeightMax || len(r.entries)+len(entries) > treeEntriesMax {
		return whole, invalid("more than %d levels or %d entries", treeHeightMax, treeEntriesMax)
	}
	for _, entry := range entries {
		if err := r.add(entry); err != nil {
			return whole, err
		}
	}
	return whole, r.readChildren(ctx, children, depth+1)
}

func (r *treeReader) readChildren(ctx context.Context, children []subtree, depth int) error {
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
		found, err := r.read(ctx, blob.Content, depth)
		if err != nil {
			return err
		}
		if found != children[0] {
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
