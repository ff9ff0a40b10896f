package cairn

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/lumeofs/lumeofs-go-sdk/internal/fastcdc"
)

type caseEntry struct {
	Path, Target                    string
	Count, Size, TargetRepeat       int
	Executable, ReadOnly, Directory bool
}

func generate(seed string, size int) []byte {
	content := make([]byte, size)
	for at := 0; seed != "" && at < size; at += sha256.Size {
		block := sha256.Sum256(fmt.Appendf(nil, "%s:%d", seed, at/sha256.Size))
		copy(content[at:], block[:])
	}
	return content
}

func (c caseEntry) expand(index int) Entry {
	name := strings.Replace(c.Path, "#", strconv.Itoa(index), 1)
	switch {
	case c.Directory:
		return Entry{Path: name, Kind: EmptyDirectory}
	case c.Target != "":
		return Entry{Path: name, Kind: Symlink, Target: strings.Repeat(c.Target, max(c.TargetRepeat, 1))}
	}
	return Entry{Path: name, Digest: Sum(generate(name, c.Size)), Executable: c.Executable, ReadOnly: c.ReadOnly}
}

func TestSharedCases(t *testing.T) {
	var cases struct {
		Digests, Chunks, Trees []struct {
			Name, Seed                    string
			Size, AverageBytes, NodeCount int
			Digest                        Hash
			Lengths                       []int
			Entries                       []caseEntry
		}
	}
	text, err := os.ReadFile("../../content-cases.json")
	if err = cmp.Or(err, json.Unmarshal(text, &cases)); err != nil || len(cases.Trees) == 0 {
		t.Fatal("no cases:", err)
	}
	for _, c := range cases.Digests {
		content := generate(c.Seed, c.Size)
		streamed, _ := sumAll(context.Background(), bytes.NewReader(content))
		if streamed.Hash != c.Digest || Sum(content) != streamed {
			t.Errorf("%d bytes: got %v and %v, want %v", c.Size, streamed, Sum(content), c.Digest)
		}
	}
	for _, c := range cases.Chunks {
		var lengths []int
		chunks := fastcdc.NewScanner(iotest.HalfReader(bytes.NewReader(generate(c.Seed, c.Size))), c.AverageBytes)
		for chunks.Scan() {
			lengths = append(lengths, len(chunks.Bytes()))
		}
		if !slices.Equal(lengths, c.Lengths) {
			t.Errorf("%d bytes: got %v, want %v", c.Size, lengths, c.Lengths)
		}
	}
	for _, c := range cases.Trees {
		var entries []Entry
		for _, entry := range c.Entries {
			for i := range max(entry.Count, 1) {
				entries = append(entries, entry.expand(i))
			}
		}
		slices.SortFunc(entries, func(a, b Entry) int { return strings.Compare(a.Path, b.Path) })
		if root, nodes := buildTree(entries); root.node.Hash != c.Digest || len(nodes) != c.NodeCount {
			t.Errorf("%s: got %v with %d nodes", c.Name, root.node.Hash, len(nodes))
		}
	}
}
