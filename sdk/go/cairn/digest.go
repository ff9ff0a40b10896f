package cairn

import (
	"context"
	"encoding/hex"
	"io"
	"regexp"
	"strings"
	"sync"

	"github.com/lumeofs/lumeofs-go-sdk/internal/pb"
	"github.com/lumeofs/lumeofs-go-sdk/internal/wire"
	"lukechampine.com/blake3"
)

// Hash is the BLAKE3 hash of a blob, or of a tree's root. In options, the zero value means none.
type Hash [32]byte

// Digest is a blob's hash and size.
type Digest struct {
	Hash Hash
	Size int64
}

var sizeSuffix = regexp.MustCompile(` [0-9]+$`)

// ParseHash accepts 64 hex digits, with or without the prefix "blake3:". It ignores a size that follows
// after a space, as in the text of TypeScript's formatDigest.
func ParseHash(text string) (Hash, error) {
	decoded, err := hex.DecodeString(strings.TrimPrefix(sizeSuffix.ReplaceAllString(text, ""), "blake3:"))
	if err != nil || len(decoded) != len(Hash{}) {
		return Hash{}, invalid("%q is not a BLAKE3 hash of 64 hex digits", text)
	}
	return Hash(decoded), nil
}

// String returns the form that the cairn command prints.
func (h Hash) String() string { return "blake3:" + hex.EncodeToString(h[:]) }

// MarshalText implements encoding.TextMarshaler.
func (h Hash) MarshalText() ([]byte, error) { return []byte(h.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (h *Hash) UnmarshalText(text []byte) (err error) {
	*h, err = ParseHash(string(text))
	return err
}

// Sum returns the digest of the content.
func Sum(content []byte) Digest { return Digest{blake3.Sum256(content), int64(len(content))} }

var hashBuffers = sync.Pool{New: func() any { return new([pieceBytes]byte) }}

// SumReader reads the content to its end, and returns its digest.
func SumReader(ctx context.Context, content io.Reader) (Digest, error) {
	buffer := hashBuffers.Get().(*[pieceBytes]byte)
	defer hashBuffers.Put(buffer)
	hasher := blake3.New(len(Hash{}), nil)
	size, err := io.CopyBuffer(hasher, cancelableReader{ctx, content}, buffer[:])
	return Digest{Hash(hasher.Sum(nil)), size}, err
}

type cancelableReader struct {
	ctx     context.Context
	content io.Reader
}

func (r cancelableReader) Read(buffer []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.content.Read(buffer)
}

func (d Digest) encode() wire.Message {
	return wire.Message{}.Int(pb.DigestSizeBytes, d.Size).Bytes(pb.DigestBlake3, d.Hash[:])
}

// encodeDigests starts a request with a list of digests.
func encodeDigests(field wire.Number, digests []Digest) (request wire.Message) {
	for _, digest := range digests {
		request = request.Bytes(field, digest.encode())
	}
	return request
}

func decodeHash(encoded []byte) (hash Hash) {
	copy(hash[:], encoded)
	return hash
}

func decodeDigest(fields wire.Fields) Digest {
	return Digest{decodeHash(fields.Bytes(pb.DigestBlake3)), fields.Int(pb.DigestSizeBytes)}
}
