// Plans the upload of a file that has no base, from the chunks that the server has stored for any other content. A
// sample comes first, so that unrelated content costs two small calls and no pass over the file.

package cairn

import (
	"context"
	"crypto/sha256"
	"io"
	"math"

	"github.com/lumeofs/lumeofs-go-sdk/internal/bridge"
)

// planFromStore reports false if it has read only a sample, or has failed.
func (s *Store) planFromStore(
	ctx context.Context, fileName string, content *io.SectionReader, cut chunking,
) (filePlan, bool) {
	if !cut.isValid() || !s.hasSampledChunks(ctx, content, cut) {
		return filePlan{}, false
	}
	// An interrupted upload of all bytes may have stored the chunks. The client then resumes that.
	if bridge.HasSession(ctx, s.files, fileName, content.Size()) {
		return filePlan{}, false
	}
	var digests []Digest
	var chunks []storedChunk
	digest, err := cut.hashChunks(ctx, content, func(data []byte, chunk Digest) {
		// Empty space is a run of equal chunks, and SHA-256 is the slowest step.
		if last := len(chunks) - 1; last >= 0 && chunks[last].Digest == chunk {
			chunks = append(chunks, chunks[last])
		} else {
			digests, chunks = append(digests, chunk), append(chunks, storedChunk{chunk, sha256.Sum256(data)})
		}
	})
	if err != nil {
		return filePlan{}, false
	}
	missing, err := s.findMissing(ctx, digests, true)
	return cut.filePlan(ctx, content, planOfChunks(content.Size(), chunks, missing), nil, digest), err == nil
}

// hasSampledChunks cuts windows of several chunks, because their first cuts differ from those of a pass that began earlier.
func (s *Store) hasSampledChunks(ctx context.Context, content *io.SectionReader, cut chunking) bool {
	size, window := content.Size(), sampleWindowChunks*max(cut.average, cut.fixed)
	count := max(2, int64(math.Sqrt(float64(size/storeSampleUnitBytes))))
	spacing := window * max(1, size/count/window)
	var chunks []Digest
	add := func(_ []byte, chunk Digest) { chunks = append(chunks, chunk) }
	for index := range min(count, size/window) {
		if _, err := cut.hashChunks(ctx, io.NewSectionReader(content, index*spacing, window), add); err != nil {
			return false
		}
	}
	missing, err := s.findMissing(ctx, chunks, true)
	return err == nil && len(without(chunks, missing)) >= sampleMatchesMin
}

func planOfChunks(size int64, chunks []storedChunk, missing []Digest) deltaPlan {
	isMissing := map[Digest]bool{}
	for _, chunk := range missing {
		isMissing[chunk] = true
	}
	plan := deltaPlan{size: size}
	for _, chunk := range chunks {
		if !isMissing[chunk.Digest] {
			plan.add(step{length: chunk.Size, chunks: []storedChunk{chunk}})
			continue
		}
		for left := chunk.Size; left > 0; left -= pieceBytes {
			plan.add(step{length: min(left, pieceBytes)})
		}
	}
	return plan
}
