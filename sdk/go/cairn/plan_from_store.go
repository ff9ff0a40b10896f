// Plans the upload of a file that has no base, from the chunks that the server has stored for any other content. A
// sample comes first, so that unrelated content costs two small calls and no pass over the file.

package cairn

import (
	"context"
	"io"
	"math"

	"github.com/lumeofs/lumeofs-go-sdk/internal/bridge"
	"github.com/lumeofs/lumeofs-go-sdk/internal/wire"
)

// planFromStore reports false if it has read only a sample, or has failed.
func (s *Store) planFromStore(
	ctx context.Context, fileName string, content *io.SectionReader, header wire.Message,
) (filePlan, bool) {
	// This also fails if the server is too old to take stored chunks, or refuses the caller.
	response, err := s.unary(ctx, "cairn.v1.DeltaService/ListChunks", nil)
	cut := chunking{response.Int(4), response.Int(5)}
	if err != nil || !cut.isValid() || !s.hasSampledChunks(ctx, content, cut) {
		return filePlan{}, false
	}
	// An interrupted upload may have stored the chunks. The client then resumes that.
	if bridge.HasSession(ctx, s.files, fileName, content.Size()) {
		return filePlan{}, false
	}
	var chunks []Digest
	digest, err := cut.hashChunks(ctx, content, func(_ []byte, chunk Digest) { chunks = append(chunks, chunk) })
	if err != nil {
		return filePlan{}, false
	}
	missing, err := s.findMissing(ctx, chunks, true)
	return cut.filePlan(ctx, content, planOfChunks(content.Size(), chunks, missing), digest, header), err == nil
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

func planOfChunks(size int64, chunks, missing []Digest) deltaPlan {
	isMissing := map[Digest]bool{}
	for _, chunk := range missing {
		isMissing[chunk] = true
	}
	plan := deltaPlan{size: size}
	for _, chunk := range chunks {
		if !isMissing[chunk] {
			plan.add(step{length: chunk.Size, chunks: []Digest{chunk}})
			continue
		}
		for left := chunk.Size; left > 0; left -= pieceBytes {
			plan.add(step{length: min(left, pieceBytes)})
		}
	}
	return plan
}
