package cairn

import (
	"context"
	"iter"
)

// PathVersions iterates over the versions of a named tree that have changed a file or folder, newest first. The oldest
// version counts if it has the path. See Tree.AtOrBefore for removed versions. An error ends the iteration.
func (s *Store) PathVersions(ctx context.Context, name, path string) iter.Seq2[Tree, error] {
	return func(yield func(Tree, error) bool) {
		if err := checkPath(path); err != nil {
			yield(Tree{}, err)
			return
		}
		var newer Tree
		var newerRows []row
		// compare reports whether to go on.
		compare := func(olderVersion int, olderRows []row) bool {
			isChanged, err := s.differ(ctx, scope(path), [2][]row{newerRows, olderRows})
			if err != nil {
				yield(Tree{}, err)
				return false
			}
			if newer.Version != olderVersion+1 {
				newer.AtOrBefore, newer.Message = true, ""
			}
			return !isChanged || yield(newer, nil)
		}
		for older, err := range s.TreeVersions(ctx, name) {
			var rows []row
			if err == nil {
				rows, err = s.rowsOf(ctx, scope(path), row{node: Digest{Hash: older.Hash}})
			}
			if err != nil {
				yield(Tree{}, err)
				return
			}
			if newer.Version != 0 && !compare(older.Version, rows) {
				return
			}
			newer, newerRows = older, rows
		}
		compare(0, nil)
	}
}

// row is an entry, or a node with its depth below the root.
type row struct {
	entry Entry
	branch
	depth int
}

func (r row) isNode() bool { return r.node != Digest{} }

// differ reports whether two lists of rows have different entries in the scope. It skips the nodes that they share.
func (s *Store) differ(ctx context.Context, within scope, sides [2][]row) (bool, error) {
	for len(sides[0])+len(sides[1]) > 0 {
		var first [2]row
		for i, rows := range sides {
			if len(rows) > 0 {
				first[i] = rows[0]
			}
		}
		if len(sides[0]) > 0 && len(sides[1]) > 0 && first[0].entry == first[1].entry && first[0].node == first[1].node {
			sides = [2][]row{sides[0][1:], sides[1][1:]}
			continue
		}
		larger := 0
		if !first[0].isNode() || first[1].entryCount > first[0].entryCount {
			larger = 1
		}
		if !first[larger].isNode() {
			return true, nil
		}
		rows, err := s.rowsOf(ctx, within, first[larger])
		if err != nil {
			return false, err
		}
		sides[larger] = append(rows, sides[larger][1:]...)
	}
	return false, nil
}

// rowsOf reads a node, and returns its rows that may be in the scope.
func (s *Store) rowsOf(ctx context.Context, within scope, parent row) (rows []row, err error) {
	node, err := s.GetRange(ctx, parent.node.Hash, Range{Length: nodeBytesMax + 1})
	if err != nil {
		return nil, asLost(err)
	}
	entries, children, _, err := decodeNode(node)
	if parent.depth >= treeHeightMax {
		return nil, invalid("a tree has more than %d levels", treeHeightMax)
	}
	for _, entry := range entries {
		if within.has(entry.Path) {
			rows = append(rows, row{entry: entry})
		}
	}
	for _, child := range within.branches(children, parent.end) {
		rows = append(rows, row{branch: child, depth: parent.depth + 1})
	}
	return rows, err
}
