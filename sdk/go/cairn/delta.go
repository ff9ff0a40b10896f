// Uploads that send only the chunks that a stored base lacks. The server verifies the digest of the result.

package cairn

import (
	"bufio"
	"context"
	"encoding/binary"
	"io"

	"github.com/lumeofs/lumeofs-go-sdk/internal/fastcdc"
	"github.com/lumeofs/lumeofs-go-sdk/internal/wire"
)

// chunkRow is a chunk's length, and the first 16 bytes of its hash.
type chunkRow [20]byte

// step is a range of the new content. If isCopy is set, the base has it at baseStart.
type step struct {
	start, length, baseStart int64
	isCopy                   bool
}

// tryDelta calls Assemble with a StoredContent as the base, and target as the other fields of the header. It drops
// errors, because the plain upload that follows either succeeds or reports the real one.
func (s *Store) tryDelta(
	ctx context.Context, content io.ReaderAt, digest Digest, base, target wire.Message,
) (result wire.Fields, isStored bool) {
	average := int64(fastcdc.AverageMin)
	for average < fastcdc.AverageMax && digest.Size/average > deltaChunksMax {
		average *= 2
	}
	offsets, baseSize, err := s.listChunks(ctx, base, average, digest.Size*deltaRatioMax)
	if err != nil {
		return nil, false
	}
	chunks := fastcdc.NewScanner(cancelableReader{ctx, io.NewSectionReader(content, 0, digest.Size)}, int(average))
	steps, copied := planDelta(chunks, offsets, baseSize*deltaCopyFactorMax)
	if chunks.Err() != nil || copied*deltaRatioMax < digest.Size {
		return nil, false
	}
	result, err = s.streamResult(ctx, "cairn.v1.DeltaService/Assemble", requests{
		first: wire.Message{}.Bytes(1, target.Bytes(1, digest.encode()).Bytes(2, base)),
		count: len(steps),
		build: func(index int) (wire.Message, error) { return steps[index].encode(content) },
	})
	return result, err == nil
}

func (s step) encode(content io.ReaderAt) (wire.Message, error) {
	encoded := wire.Message{}.Int(1, s.length)
	if s.isCopy {
		return wire.Message{}.Bytes(2, encoded.OptionalInt(2, s.baseStart)), nil
	}
	data, err := readAt(content, s.start, s.length)
	return wire.Message{}.Bytes(2, encoded).Bytes(3, data), err
}

// listChunks returns the offsets of the base's chunks, and the bytes that they cover. It stops once that is enough.
func (s *Store) listChunks(
	ctx context.Context, base wire.Message, average, enough int64,
) (offsets map[chunkRow]int64, size int64, err error) {
	offsets = map[chunkRow]int64{}
	for {
		page, err := s.unary(ctx, "cairn.v1.DeltaService/ListChunks", wire.Message{}.Bytes(1, base).Int(2, average).Int(3, size))
		if err != nil {
			return nil, 0, err
		}
		before := size
		for rows := page.Bytes(1); len(rows) >= len(chunkRow{}); rows = rows[len(chunkRow{}):] {
			offsets[chunkRow(rows)] = size
			size += int64(binary.LittleEndian.Uint32(rows))
		}
		if size == before || size >= min(page.Int(2), enough) || len(offsets) > 2*deltaChunksMax {
			return offsets, size, nil
		}
	}
}

func planDelta(chunks *bufio.Scanner, offsets map[chunkRow]int64, copiedMax int64) (steps []step, copied int64) {
	for start := int64(0); chunks.Scan(); {
		chunk := Sum(chunks.Bytes())
		var row chunkRow
		binary.LittleEndian.PutUint32(row[:], uint32(chunk.Size))
		copy(row[4:], chunk.Hash[:])
		next := step{start: start, length: chunk.Size}
		if offset, isShared := offsets[row]; isShared && copied+chunk.Size <= copiedMax {
			next.baseStart, next.isCopy = offset, true
			copied += chunk.Size
		}
		if last := len(steps) - 1; last >= 0 && steps[last].canAppend(next) {
			steps[last].length += next.length
		} else {
			steps = append(steps, next)
		}
		start += chunk.Size
	}
	return steps, copied
}

func (s step) canAppend(next step) bool {
	if s.isCopy {
		return next.isCopy && s.baseStart+s.length == next.baseStart && s.length < deltaCopyBytesMax
	}
	return !next.isCopy && s.length < pieceBytes
}
