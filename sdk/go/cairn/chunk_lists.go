// The transfer chunks by which a delta compares local content with a stored base, which is an encoded StoredContent.

package cairn

import (
	"bufio"
	"context"
	"encoding/binary"
	"io"
	"math"
	"slices"

	"github.com/lumeofs/lumeofs-go-sdk/internal/fastcdc"
	"github.com/lumeofs/lumeofs-go-sdk/internal/pb"
	"github.com/lumeofs/lumeofs-go-sdk/internal/wire"
)

// chunkRow is a chunk's length, and the first 16 bytes of its hash.
type chunkRow [20]byte

func rowOf(chunk Digest) (row chunkRow) {
	binary.LittleEndian.PutUint32(row[:], uint32(chunk.Size))
	copy(row[4:], chunk.Hash[:])
	return row
}

func (r chunkRow) length() int64 { return int64(binary.LittleEndian.Uint32(r[:])) }

// isLost reports a stored chunk that the server lacks.
func (r chunkRow) isLost() bool { return [16]byte(r[4:]) == [16]byte{} }

type byteRange struct{ start, end int64 }

func averageFor(size int64) int64 {
	average := int64(fastcdc.AverageMin)
	for average < fastcdc.AverageMax && size/average > deltaChunksMax {
		average *= 2
	}
	return average
}

func scanChunks(ctx context.Context, content io.ReaderAt, start, length, average int64) *bufio.Scanner {
	return fastcdc.NewScanner(cancelableReader{ctx, io.NewSectionReader(content, start, length)}, int(average))
}

func (s *Store) listPage(ctx context.Context, base, request wire.Message) (rows []chunkRow, page wire.Fields, err error) {
	page, err = s.unary(ctx, "cairn.v1.DeltaService/ListChunks", request.Bytes(pb.ListChunksRequestContent, base))
	for rest := page.Bytes(pb.ListChunksResponseChunks); len(rest) >= len(chunkRow{}); rest = rest[len(chunkRow{}):] {
		rows = append(rows, chunkRow(rest))
	}
	return rows, page, err
}

// listChunks returns the offsets of the base's chunks, and the bytes that they cover. It stops once that is enough.
func (s *Store) listChunks(
	ctx context.Context, base wire.Message, average, enough int64,
) (offsets map[chunkRow]int64, size int64, err error) {
	offsets = map[chunkRow]int64{}
	for {
		rows, page, err := s.listPage(ctx, base, wire.Message{}.Int(pb.ListChunksRequestAverageBytes, average).
			Int(pb.ListChunksRequestStart, size))
		if err != nil {
			return nil, 0, err
		}
		before := size
		for _, row := range rows {
			offsets[row] = size
			size += row.length()
		}
		if size == before || size >= min(page.Int(pb.ListChunksResponseSizeBytes), enough) ||
			len(offsets) > 2*deltaChunksMax {
			return offsets, size, nil
		}
	}
}

// listRanges calls onChunk with each chunk of ascending ranges that do not touch, and its offset, as far as the server
// can read them. It overwrites the ranges.
func (s *Store) listRanges(
	ctx context.Context, base wire.Message, average int64, left []byteRange, onChunk func(chunkRow, int64),
) {
	for len(left) > 0 {
		request := wire.Message{}.Int(pb.ListChunksRequestAverageBytes, average)
		for _, one := range left[:min(len(left), deltaRangesMax)] {
			request = request.Bytes(pb.ListChunksRequestRanges, wire.Message{}.Int(pb.ReadRangesRequestRangeStart, one.start).
				Int(pb.ReadRangesRequestRangeLength, one.end-one.start))
		}
		rows, _, err := s.listPage(ctx, base, request)
		if err != nil || len(rows) == 0 {
			break
		}
		for _, row := range rows {
			// This bounds the list, whatever the server sends.
			if len(left) == 0 || row.length() < min(average/4, left[0].end-left[0].start) {
				return
			}
			onChunk(row, left[0].start)
			if left[0].start += row.length(); left[0].start >= left[0].end {
				left = left[1:]
			}
		}
	}
}

// looksUnrelated reports whether samples of large content and of the base have no chunk in common. The server lists a
// window at every stride. Each local run contains a whole window, however far it has shifted.
func (s *Store) looksUnrelated(ctx context.Context, content io.ReaderAt, size int64, base wire.Message) bool {
	if size < sampledBytesMin {
		return false
	}
	average := averageFor(size)
	window := sampleWindowChunks * average
	stride := window * int64(math.Ceil(math.Sqrt(float64(size/window)/sampleRuns)))
	run := stride + window
	spacing := size / min(sampleRuns, size/sampleRatioMin/run) / stride * stride
	local := map[chunkRow]bool{}
	for start := int64(0); start+run <= size; start += spacing {
		for chunks := scanChunks(ctx, content, start, run, average); chunks.Scan(); {
			local[rowOf(Sum(chunks.Bytes()))] = true
		}
	}
	for at, end := int64(0), size*deltaRatioMax; at < end; {
		rows, page, err := s.listPage(ctx, base, wire.Message{}.Int(pb.ListChunksRequestAverageBytes, average).
			Int(pb.ListChunksRequestStart, at).Int(pb.ListChunksRequestStrideBytes, stride))
		// A page without a window, as of an empty base, would repeat forever.
		if err != nil || page.Int(pb.ListChunksResponseNextStart) < at+stride ||
			slices.ContainsFunc(rows, func(row chunkRow) bool { return local[row] }) {
			return false
		}
		at, end = page.Int(pb.ListChunksResponseNextStart), min(end, page.Int(pb.ListChunksResponseSizeBytes))
	}
	return true
}
