package cairn

import (
	"context"
	"errors"
	"testing"

	"github.com/lumeofs/lumeofs-go-sdk/cairn/files"
	"github.com/lumeofs/lumeofs-go-sdk/internal/wire"
)

func TestInvalidTreesAreRefused(t *testing.T) {
	leaf := func(entries ...Entry) wire.Message {
		node, _ := encodeNode(entries, nil)
		return node
	}
	link := func(name, target string) Entry { return Entry{Path: name, Kind: Symlink, Target: target} }
	for name, node := range map[string]wire.Message{
		"parent path":         leaf(Entry{Path: "../a"}),
		"absolute path":       leaf(Entry{Path: "/a"}),
		"root path":           leaf(Entry{Path: "."}),
		"NUL":                 leaf(Entry{Path: "a\x00"}),
		"negative size":       leaf(Entry{Path: "a", Digest: Digest{Size: -1}}),
		"absolute target":     leaf(link("a", "/b")),
		"target above root":   leaf(link("a/b", "../../c")),
		"parent after a name": leaf(link("a/b", "c/..")),
		"entry below a link":  leaf(link("a", "."), Entry{Path: "a-b"}, Entry{Path: "a/b/c"}),
		"duplicate":           leaf(link("a", "b"), Entry{Path: "a"}),
		"unknown field":       leaf(Entry{Path: "a"}).Int(9, 1),
		"truncated":           leaf(Entry{Path: "a"})[:9],
		"empty child":         wire.Message{}.Bytes(2, subtree{}.encode()),
	} {
		if _, err := new(treeReader).read(context.Background(), node, "", 1); !errors.Is(err, files.ErrInvalidParameter) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
