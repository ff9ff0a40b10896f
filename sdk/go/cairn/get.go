package cairn

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"

	"github.com/lumeofs/lumeofs-go-sdk/cairn/files"
	"github.com/lumeofs/lumeofs-go-sdk/internal/bridge"
	"github.com/lumeofs/lumeofs-go-sdk/internal/pb"
	"github.com/lumeofs/lumeofs-go-sdk/internal/wire"
	"lukechampine.com/blake3/bao"
)

const (
	sliceType = "application/vnd.cairn.slice"
	// A leaf of a slice has 2⁴ BLAKE3 chunks.
	sliceGroup = 4
)

// Range selects bytes of a blob, and is clipped to it. A Length of 0 reads to the end.
type Range struct{ Start, Length int64 }

// Blob is one result of GetMany.
type Blob struct {
	Digest  Digest
	Content []byte
}

// Get returns a whole blob.
func (s *Store) Get(ctx context.Context, hash Hash) ([]byte, error) {
	return s.GetRange(ctx, hash, Range{})
}

// GetRange returns a range of a blob, verified by a proof that does not need the rest.
func (s *Store) GetRange(ctx context.Context, hash Hash, part Range) ([]byte, error) {
	var content bytes.Buffer
	if _, err := s.GetTo(ctx, hash, &content, part); err != nil {
		return nil, err
	}
	return content.Bytes(), nil
}

// GetTo writes a range of a blob, and returns the number of bytes written. It writes only verified bytes, and fails with
// files.ErrStorage at the first wrong ones. An interrupted download resumes on any of the servers.
func (s *Store) GetTo(ctx context.Context, hash Hash, writer io.Writer, part Range) (int64, error) {
	if part.Start < 0 || part.Start >= blobBytesMax || part.Length < 0 {
		return 0, invalid("invalid range: start %d, length %d", part.Start, part.Length)
	}
	end := part.Start + min(cmp.Or(part.Length, blobBytesMax), blobBytesMax-part.Start)
	output := &countingWriter{writer: writer}
	for {
		before, isInterrupted := output.count, false
		start := part.Start + before
		err := s.caller.Do(ctx, bridge.Call{
			Method: http.MethodGet,
			Path:   fmt.Sprintf("/blobs/%x", hash[:]),
			Header: http.Header{"Accept": {sliceType}, "Range": {fmt.Sprintf("bytes=%d-%d", start, end-1)}},
			Read: func(response *http.Response) error {
				if err := checkType(response, sliceType); err != nil {
					return err
				}
				err := cutShort(decodeSlice(output, response.Body, hash, uint64(start), uint64(end)))
				// After progress, the rest needs a new range, and gets its own retries.
				isInterrupted = output.count > before && (errors.Is(err, files.ErrNetwork) || errors.Is(err, files.ErrTimeout))
				if isInterrupted || output.err != nil {
					return nil
				}
				return err
			},
		})
		if err = cmp.Or(output.err, err); err != nil || !isInterrupted {
			return output.count, err
		}
	}
}

func decodeSlice(writer io.Writer, body io.Reader, hash Hash, start, end uint64) error {
	var header [8]byte
	if _, err := io.ReadFull(body, header[:]); err != nil {
		return err
	}
	size := binary.LittleEndian.Uint64(header[:])
	isValid := size == 0 && hash == Sum(nil).Hash
	if size > 0 && size <= blobBytesMax {
		if start >= size {
			// Only the last bytes prove that the blob ends before the range.
			start, writer = size-1, io.Discard
		}
		var err error
		slice := io.MultiReader(bytes.NewReader(header[:]), body)
		if isValid, err = bao.DecodeSlice(writer, slice, sliceGroup, start, min(end, size)-start, hash); err != nil {
			return err
		}
	}
	if !isValid {
		return corrupt("the response does not match %v", hash)
	}
	reachEnd(body)
	return nil
}

type countingWriter struct {
	writer io.Writer
	count  int64
	err    error
}

func (w *countingWriter) Write(content []byte) (count int, err error) {
	count, w.err = w.writer.Write(content)
	w.count += int64(count)
	return count, w.err
}

// getExactly writes a whole blob, which must have the digest's size.
func (s *Store) getExactly(ctx context.Context, digest Digest, writer io.Writer) error {
	size, err := s.GetTo(ctx, digest.Hash, writer, Range{Length: digest.Size + 1})
	if err == nil && size != digest.Size {
		return invalid("%v does not have %d bytes", digest.Hash, digest.Size)
	}
	return err
}

// GetMany yields a blob or an error for each digest, in order. It reads small blobs in batches.
func (s *Store) GetMany(ctx context.Context, digests []Digest) iter.Seq2[Blob, error] {
	return func(yield func(Blob, error) bool) {
		for _, batch := range inBatches(digests) {
			items, batchErr := s.readBatch(ctx, batch)
			for i, digest := range batch {
				blob, err := Blob{Digest: digest}, batchErr
				if err == nil {
					blob.Content, err = s.contentOf(ctx, digest, items[i])
				}
				if !yield(blob, err) {
					return
				}
			}
		}
	}
}

// readBatch returns one item for each digest. That of a streamed blob is nil.
func (s *Store) readBatch(ctx context.Context, batch []Digest) ([]wire.Fields, error) {
	if isStreamed(batch) {
		return []wire.Fields{nil}, nil
	}
	response, err := s.unary(ctx, "cairn.v1.BlobService/BatchRead", encodeDigests(pb.BatchReadRequestDigests, batch))
	items := response.Messages(pb.BatchReadResponseItems)
	if err == nil && len(items) != len(batch) {
		err = corrupt("the response has %d of %d blobs", len(items), len(batch))
	}
	return items, err
}

// contentOf verifies an item of a batch. A blob that the batch could not deliver is requested alone.
func (s *Store) contentOf(ctx context.Context, digest Digest, item wire.Fields) ([]byte, error) {
	switch err := itemError(item.Message(pb.BatchReadResponseItemStatus)); {
	case errors.Is(err, ErrNotFound):
		return nil, err
	case err != nil || item == nil:
		var content bytes.Buffer
		if err := s.getExactly(ctx, digest, &content); err != nil {
			return nil, err
		}
		return content.Bytes(), nil
	case Sum(item.Bytes(pb.BatchReadResponseItemData)) != digest:
		return nil, corrupt("the response does not match %v", digest.Hash)
	}
	return item.Bytes(pb.BatchReadResponseItemData), nil
}

// Stat returns the digest of a stored blob, with the size that the server reports, or ErrNotFound.
func (s *Store) Stat(ctx context.Context, hash Hash) (Digest, error) {
	response, err := s.unary(ctx, "cairn.v1.BlobService/Stat", wire.Message{}.Bytes(pb.StatRequestHashes, hash[:]))
	if err == nil && !response.Message(pb.StatResponseItems).Has(pb.StatResponseItemSizeBytes) {
		err = bridge.NamedError("not_found", hash.String()+" was not found")
	}
	return Digest{hash, response.Message(pb.StatResponseItems).Int(pb.StatResponseItemSizeBytes)}, err
}
