package files

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
	"net/http"
	"regexp"
)

// A whole-file download is verified against the SHA-256 of each chunk, which the file's manifest lists. The ETag
// identifies the manifest, whose nodes are immutable blobs (docs/reference/formats.md). The server inlines a small
// manifest on request; otherwise each node (512 chunks) costs one request.

const (
	wantManifestHeader = "Cairn-Want-Manifest"

	nodeHeadBytes = 24
	chunkRowBytes = 72
	childRowBytes = 48
)

// manifest identifies a file's chunk list. The zero value means that it is unknown.
type manifest struct {
	// root is the hash of the root node, in hex.
	root string
	// inline is the root node in base64, if the response had it.
	inline string
}

var manifestDigest = regexp.MustCompile(`blake3:([0-9a-f]{64})`)

// manifestNamedBy parses an ETag or a digest. Proxies may weaken, extend or drop the ETag.
func manifestNamedBy(tag, inline string) manifest {
	found := manifestDigest.FindStringSubmatch(tag)
	if found == nil {
		return manifest{}
	}
	return manifest{root: found[1], inline: inline}
}

func manifestOf(header http.Header) manifest {
	return manifestNamedBy(header.Get("ETag"), header.Get("Cairn-Manifest"))
}

func foreignContent(contentType string) error {
	return errCorrupt("the response is %s, not stored content: does a proxy require a login?", contentType)
}

func damagedManifest() error {
	return errCorrupt("the server sent a damaged manifest, so the download cannot be verified; any proxy must forward /blobs")
}

// manifestNode holds the unread rows of a node.
type manifestNode struct {
	level int
	rows  []byte
}

func decodeNode(node []byte) (manifestNode, error) {
	if len(node) < nodeHeadBytes || string(node[:5]) != "CMAN\x01" || node[5] > manifestLevelMax {
		return manifestNode{}, damagedManifest()
	}
	decoded := manifestNode{level: int(node[5]), rows: node[nodeHeadBytes:]}
	rowBytes := childRowBytes
	if decoded.level == 0 {
		rowBytes = chunkRowBytes
	}
	if len(decoded.rows) != rowBytes*int(binary.LittleEndian.Uint16(node[6:])) {
		return manifestNode{}, damagedManifest()
	}
	return decoded, nil
}

// chunkList walks a manifest, with one node of each level in memory.
type chunkList struct {
	ctx      context.Context
	calls    *calls
	manifest manifest
	// path leads from the root to the current leaf. It is nil until the root is read.
	path []manifestNode
}

// next returns the SHA-256 and the size of the next chunk, and io.EOF after the last.
func (l *chunkList) next() (checksum []byte, size int64, err error) {
	if l.path == nil {
		root, err := l.root()
		if err != nil {
			return nil, 0, err
		}
		l.path = []manifestNode{root}
	}
	for len(l.path) > 0 {
		node := &l.path[len(l.path)-1]
		switch {
		case len(node.rows) == 0:
			l.path = l.path[:len(l.path)-1]
		case node.level == 0:
			checksum, size = node.rows[32:64], int64(binary.LittleEndian.Uint64(node.rows[64:]))
			node.rows = node.rows[chunkRowBytes:]
			if size <= 0 {
				return nil, 0, damagedManifest()
			}
			return checksum, size, nil
		default:
			child, err := l.fetch(hex.EncodeToString(node.rows[:32]))
			if err != nil {
				return nil, 0, err
			}
			if child.level != node.level-1 || len(child.rows) == 0 {
				return nil, 0, damagedManifest()
			}
			node.rows = node.rows[childRowBytes:]
			l.path = append(l.path, child)
		}
	}
	return nil, 0, io.EOF
}

func (l *chunkList) root() (manifestNode, error) {
	if l.manifest.inline == "" {
		return l.fetch(l.manifest.root)
	}
	node, err := base64.StdEncoding.DecodeString(l.manifest.inline)
	if err != nil {
		return manifestNode{}, damagedManifest()
	}
	return decodeNode(node)
}

func (l *chunkList) fetch(hexHash string) (manifestNode, error) {
	for attempt := 1; ; attempt++ {
		response, err := l.calls.do(l.ctx, call{method: http.MethodGet, path: "/blobs/" + hexHash, servesDownload: true})
		var refused *Error
		if errors.As(err, &refused) && refused.Status == http.StatusNotFound {
			format := "the file's manifest blake3:%s is missing: was the file deleted, or does a proxy not forward /blobs?"
			return manifestNode{}, errCorrupt(format, hexHash).withReason(ReasonContentLost)
		}
		if err != nil {
			return manifestNode{}, err
		}
		node, err := textOf(response)
		if err == nil {
			return decodeNode(node)
		}
		if !hasLostServer(err) || attempt == stallsMax {
			return manifestNode{}, err
		}
	}
}
