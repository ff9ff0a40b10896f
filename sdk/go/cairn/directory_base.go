// The base of a working copy: what Cairn has last written to each path, or stored from it (docs/reference/formats.md).
// Its states are only ever compared with what is on the disk, so a forged record reaches no file.

package cairn

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/lumeofs/lumeofs-go-sdk/internal/bridge"
)

const baseFormat = 1

type baseHeader struct {
	Format     int    `json:"format"`
	Name       string `json:"name,omitzero"`
	Version    int    `json:"version,omitzero"`
	Tree       string `json:"tree,omitzero"`
	Folder     string `json:"folder"`
	IsExact    bool   `json:"isExact"`
	IsCheckout bool   `json:"isCheckout"`
	IsSynced   bool   `json:"isSynced"`
}

// headerOf has no Tree if the caller may not read it.
func headerOf(tree Tree, folder string) baseHeader {
	header := baseHeader{Format: baseFormat, Name: tree.Name, Version: tree.Version, Folder: folder}
	if tree.Hash != (Hash{}) {
		header.Tree, header.IsExact = hex.EncodeToString(tree.Hash[:]), true
	}
	return header
}

func (h baseHeader) source() string { return h.Name + "@" + h.Folder }

// absent is the kind of a state in which a path has no entry.
const absent = EmptyDirectory + 1

var kindNames = []string{File: "file", Symlink: "symlink", EmptyDirectory: "directory", absent: "absent"}

// pathState is what a path may have without a local change. While a checkout is unfinished, a path has several.
type pathState struct {
	Entry
	// source is set for an entry that another name or folder has left.
	source string
}

type stateLine struct {
	Path       string `json:"path"`
	Kind       string `json:"kind"`
	Hash       string `json:"hash,omitzero"`
	Size       *int64 `json:"size,omitzero"`
	Executable bool   `json:"executable,omitzero"`
	ReadOnly   bool   `json:"readonly,omitzero"`
	ModifiedAt *int64 `json:"modifiedAt,omitzero"`
	Target     string `json:"target,omitzero"`
	Source     string `json:"source,omitzero"`
}

func encodeState(s pathState) stateLine {
	line := stateLine{
		Path: s.Path, Kind: kindNames[s.Kind], Executable: s.Executable, ReadOnly: s.ReadOnly, Target: s.Target, Source: s.source,
	}
	if s.Kind == File {
		line.Hash, line.Size = hex.EncodeToString(s.Digest.Hash[:]), new(s.Digest.Size)
	}
	if !s.ModifiedAt.IsZero() {
		line.ModifiedAt = new(s.ModifiedAt.UnixMilli())
	}
	return line
}

func decodeState(text []byte) (s pathState, isValid bool) {
	var line stateLine
	err := json.Unmarshal(text, &line)
	s = pathState{Entry{
		Path: line.Path, Kind: Kind(slices.Index(kindNames, line.Kind)), Target: line.Target,
		Executable: line.Executable, ReadOnly: line.ReadOnly,
	}, line.Source}
	if err != nil || s.Kind < 0 || s.Kind == File && line.Size == nil || checkPath(s.Path) != nil {
		return s, false
	}
	if s.Kind == File {
		s.Digest.Size = *line.Size
		s.Digest.Hash, err = ParseHash(line.Hash)
	}
	if line.ModifiedAt != nil {
		s.ModifiedAt = time.UnixMilli(*line.ModifiedAt)
	}
	return s, err == nil
}

func statesOf(entries []Entry) []pathState {
	states := make([]pathState, len(entries))
	for i, entry := range entries {
		states[i].Entry = entry
	}
	return states
}

// statesBelow returns the states below a folder, with paths that are relative to it.
func statesBelow(states []pathState, folder string) (below []pathState) {
	for _, s := range states {
		if s.Path != folder && scope(folder).has(s.Path) {
			s.Path = strings.TrimPrefix(s.Path[len(folder):], "/")
			below = append(below, s)
		}
	}
	return below
}

// directoryBase is the zero value for a directory without a base.
type directoryBase struct {
	baseHeader
	states []pathState
	// For a subfolder, outer is the base of the working copy at top, and own is the subfolder's path in it.
	outer    *directoryBase
	top, own string
}

// findBase returns the base of a real path, or its part of the nearest working copy around it.
func findBase(directory string) (directoryBase, error) {
	for top, own := range recordedDirectories(directory) {
		base, err := readBase(filepath.Join(top, stateDirectoryName, "base"))
		if isAbsent(err) {
			continue
		} else if err != nil || own == "." {
			return base, err
		}
		part := directoryBase{base.baseHeader, statesBelow(base.states, own), &base, top, own}
		part.Folder = path.Join(base.Folder, own)
		return part, nil
	}
	return directoryBase{}, nil
}

func readBase(file string) (base directoryBase, err error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return base, err
	}
	header, rest, _ := bytes.Cut(text, []byte("\n"))
	isValid := json.Unmarshal(header, &base.baseHeader) == nil && base.Format == baseFormat
	for line := range bytes.Lines(rest) {
		s, isState := decodeState(line)
		base.states, isValid = append(base.states, s), isValid && isState
	}
	if !isValid {
		return directoryBase{}, bridge.NamedError("failed_precondition",
			fmt.Sprintf("%q is damaged, or of a newer release: remove it, and check the directory out again", file))
	}
	return base, nil
}

// isRecorded reports whether the record already says all that it would say with this header.
func (b directoryBase) isRecorded(header baseHeader) bool {
	header.IsSynced = b.IsSynced
	return header.IsExact && header == b.baseHeader
}

// replace writes the next base of a real path. For a subfolder, it replaces only that part of the working copy's base.
func (b directoryBase) replace(directory string, header baseHeader, states []pathState) error {
	if b.outer != nil {
		directory, header, states = b.top, b.outerHeader(header), b.outerStates(states)
	}
	slices.SortStableFunc(states, func(a, b pathState) int { return strings.Compare(a.Path, b.Path) })
	var text bytes.Buffer
	// These types always have an encoding.
	lines := json.NewEncoder(&text)
	_ = lines.Encode(header)
	for _, s := range states {
		_ = lines.Encode(encodeState(s))
	}
	return writeRecordFile(directory, "base", text.Bytes(), header.IsSynced)
}

func (b directoryBase) outerHeader(header baseHeader) baseHeader {
	// The parts now have different versions, so only their digest tells what the whole has seen. The version of a sync stays,
	// because the name may lose it.
	if b.IsSynced && !header.IsSynced {
		header = b.baseHeader
	}
	header.Folder, header.IsExact, header.IsCheckout = b.outer.Folder, false, true
	return header
}

// outlastsSyncTo is true for a checkout that is stored under another name, as for a safety copy. It stays based on its own.
func (b directoryBase) outlastsSyncTo(name string) bool {
	return b.IsCheckout && b.Name != "" && b.Name != name && (b.outer == nil || len(b.states) > 0)
}

func (b directoryBase) outerStates(states []pathState) []pathState {
	// An empty directory has a state only while nothing is below it.
	all := slices.DeleteFunc(slices.Clone(b.outer.states), func(s pathState) bool {
		return scope(b.own).has(s.Path) || scope(s.Path).has(b.own)
	})
	for _, s := range states {
		s.Path = b.own + "/" + s.Path
		all = append(all, s)
	}
	if len(states) == 0 {
		all = append(all, pathState{Path: b.own, Kind: EmptyDirectory})
	}
	return all
}

// digest is the root of the tree that has only the base's entries, in their folder. While a checkout is unfinished, they
// form no tree.
func (b directoryBase) digest() (root Hash, isTree bool) {
	if root, err := ParseHash(b.Tree); err == nil && b.IsExact && b.Folder == "" {
		return root, true
	}
	entries := make([]Entry, len(b.states))
	for i, s := range b.states {
		if s.Kind == absent || i > 0 && b.states[i-1].Path >= s.Path {
			return Hash{}, false
		}
		entries[i] = s.Entry
		entries[i].Path = path.Join(b.Folder, s.Path)
	}
	built, _ := buildTree(entries)
	return built.node.Hash, true
}
