// Builds the nodes of a tree, with the boundaries that docs/reference/formats.md requires.

package cairn

import (
	"bytes"
	"cmp"

	"github.com/lumeofs/lumeofs-go-sdk/internal/pb"
	"github.com/lumeofs/lumeofs-go-sdk/internal/wire"
)

// subtree is a branch's description of a child.
type subtree struct {
	node                  Digest
	firstPath             string
	entryCount, fileBytes int64
}

func (t subtree) encode() wire.Message {
	return wire.Message{}.Bytes(pb.TreePartNode, t.node.encode()).Text(pb.TreePartFirstPath, t.firstPath).
		Int(pb.TreePartItemCount, t.entryCount).Int(pb.TreePartFileBytes, t.fileBytes)
}

func decodeSubtree(fields wire.Fields) subtree {
	return subtree{decodeDigest(fields.Message(pb.TreePartNode)), fields.Text(pb.TreePartFirstPath),
		fields.Int(pb.TreePartItemCount), fields.Int(pb.TreePartFileBytes)}
}

// encodeNode returns the canonical encoding of a leaf or a branch, and its description.
func encodeNode(entries []Entry, children []subtree) (node wire.Message, whole subtree) {
	add := func(firstPath string, entryCount, fileBytes int64) {
		whole.firstPath = cmp.Or(whole.firstPath, firstPath)
		whole.entryCount += entryCount
		whole.fileBytes += fileBytes
	}
	for _, entry := range entries {
		node = node.Bytes(pb.TreeItems, entry.encode())
		add(entry.Path, 1, entry.Digest.Size)
	}
	for _, child := range children {
		node = node.Bytes(pb.TreeParts, child.encode())
		add(child.firstPath, child.entryCount, child.fileBytes)
	}
	whole.node = Sum(node)
	return node, whole
}

// buildTree takes entries that are sorted by path. The nodes include the root.
func buildTree(entries []Entry) (root subtree, nodes map[Digest]source) {
	nodes = map[Digest]source{}
	var built []subtree
	keep := func(node wire.Message, whole subtree) {
		nodes[whole.node], built = source{content: bytes.NewReader(node)}, append(built, whole)
	}
	for _, run := range splitLevel(entries, 0, func(e Entry) (string, string) { return e.Path, e.Target }) {
		keep(encodeNode(run, nil))
	}
	for level := 1; len(built) > 1; level++ {
		runs := splitLevel(built, level, func(t subtree) (string, string) { return t.firstPath, "" })
		built = nil
		for _, run := range runs {
			keep(encodeNode(nil, run))
		}
	}
	return built[0], nodes
}

func splitLevel[T any](rows []T, level int, describe func(T) (name, target string)) (runs [][]T) {
	const boundaryBits, overheadBytes = 0b11111, 80
	rowsMin := min(level+1, 2)
	start, total := 0, 0
	for i, row := range rows {
		name, target := describe(row)
		weight := len(name) + len(target) + overheadBytes
		if i-start >= rowsMin && (Sum([]byte(name)).Hash[level]&boundaryBits == 0 || total+weight > nodeBytesMax) {
			runs, start, total = append(runs, rows[start:i]), i, 0
		}
		total += weight
	}
	return append(runs, rows[start:])
}
