// Uploads that send only the chunks that a stored base lacks. The server verifies the digest of the result.

package cairn

import (
	"context"
	"crypto/sha256"
	"io"
	"slices"
	"time"

	"github.com/lumeofs/lumeofs-go-sdk/internal/pb"
	"github.com/lumeofs/lumeofs-go-sdk/internal/wire"
)

// step is a range of the new content. If isCopy is set, the base has it at baseStart. Without a base, it may be in
// stored chunks.
type step struct {
	start, length, baseStart int64
	isCopy, reusesChunks     bool
	chunks                   []storedChunk
}

// storedChunk has its SHA-256 hash, which saves the server from reading it.
type storedChunk struct {
	Digest
	sha256 [sha256.Size]byte
}

// deltaPlan collects the steps for content of a size. It copies up to budget bytes of the chunks in offsets.
type deltaPlan struct {
	size, budget    int64
	offsets         map[chunkRow]int64
	steps           []step
	planned, copied int64
}

// tryDelta calls Assemble with a StoredContent as the base, and target as the other fields of the header. It drops
// errors, because the plain upload that follows either succeeds or reports the real one.
func (s *Store) tryDelta(
	ctx context.Context, content io.ReaderAt, digest Digest, base, target wire.Message,
) (result wire.Fields, isStored bool) {
	if s.looksUnrelated(ctx, content, digest.Size, base) {
		return nil, false
	}
	for range damagedBaseAttemptsMax {
		plan, err := s.planBlob(ctx, io.NewSectionReader(content, 0, digest.Size), base)
		if err != nil || !plan.isWorthwhile() {
			break
		}
		header := slices.Clone(target).Bytes(pb.AssembleRequestHeaderDigest, digest.encode()).
			Bytes(pb.AssembleRequestHeaderBase, base).Int(pb.AssembleRequestHeaderSharedBytes, plan.sharedBytes())
		result, err = s.assemble(ctx, plan.requests(content, header, func() error { return nil }))
		// The server's next list leaves out a chunk that it has found damaged.
		if err == nil || CodeOf(err) != "corrupt" {
			return result, err == nil
		}
	}
	return nil, false
}

// planBlob compares the stored chunks of the base first, if it has any.
func (s *Store) planBlob(ctx context.Context, content *io.SectionReader, base wire.Message) (deltaPlan, error) {
	if content.Size() >= editedBlobBytesMin {
		if stored, isListed := s.listStored(ctx, base, true); isListed {
			plan, _, err := s.planFromStored(ctx, content, base, stored)
			return plan, err
		}
	}
	return s.planDelta(ctx, content, content.Size(), base, io.Discard)
}

// planDelta also writes the content to hasher, which must not fail.
func (s *Store) planDelta(
	ctx context.Context, content io.ReaderAt, size int64, base wire.Message, hasher io.Writer,
) (deltaPlan, error) {
	offsets, baseSize, err := s.listChunks(ctx, base, averageFor(size), size*deltaRatioMax)
	if err != nil {
		return deltaPlan{}, err
	}
	plan := deltaPlan{size: size, budget: baseSize * deltaCopyFactorMax, offsets: offsets}
	chunks := scanChunks(ctx, content, 0, size, averageFor(size))
	for chunks.Scan() {
		_, _ = hasher.Write(chunks.Bytes())
		plan.addChunk(rowOf(Sum(chunks.Bytes())))
	}
	return plan, chunks.Err()
}

// requests calls check before the last message, so the server stores no version if that fails.
func (p *deltaPlan) requests(content io.ReaderAt, header wire.Message, check func() error) requests {
	steps := p.steps
	return requests{
		first: wire.Message{}.Bytes(pb.AssembleRequestHeader, header),
		count: len(steps),
		work:  time.Duration(p.copied/copyBytesPerSecondMin) * time.Second,
		build: func(index int) (wire.Message, error) {
			message, err := steps[index].encode(content)
			if err == nil && index == len(steps)-1 {
				err = check()
			}
			return message, err
		},
	}
}

func (s step) encode(content io.ReaderAt) (wire.Message, error) {
	encoded := wire.Message{}.Int(pb.AssembleRequestStepLength, s.length)
	if s.chunks != nil {
		var checksums []byte
		for _, chunk := range s.chunks {
			encoded, checksums = encoded.Bytes(pb.AssembleRequestStepChunks, chunk.encode()), append(checksums, chunk.sha256[:]...)
		}
		return wire.Message{}.Bytes(pb.AssembleRequestSteps,
			encoded.Bytes(pb.AssembleRequestStepChunkSha256s, checksums)), nil
	}
	if s.isCopy {
		return wire.Message{}.Bytes(pb.AssembleRequestSteps,
			encoded.OptionalInt(pb.AssembleRequestStepBaseStart, s.baseStart).
				Bool(pb.AssembleRequestStepReusesChunks, s.reusesChunks)), nil
	}
	data, err := readAt(content, s.start, s.length)
	return wire.Message{}.Bytes(pb.AssembleRequestSteps, encoded).Bytes(pb.AssembleRequestData, data), err
}

func (p *deltaPlan) addChunk(row chunkRow) {
	next := step{length: row.length()}
	mayCopy := next.length >= min(deltaCopyBytesMin, p.size-p.planned) && next.length <= p.budget
	if offset, isShared := p.offsets[row]; isShared && mayCopy {
		next.baseStart, next.isCopy = offset, true
		p.budget -= next.length
	}
	p.add(next)
}

func (p *deltaPlan) add(next step) {
	next.start = p.planned
	p.planned += next.length
	if next.isCopy || next.chunks != nil {
		p.copied += next.length
	}
	if last := len(p.steps) - 1; last >= 0 && p.steps[last].canAppend(next) {
		p.steps[last].length += next.length
		p.steps[last].chunks = append(p.steps[last].chunks, next.chunks...)
	} else {
		p.steps = append(p.steps, next)
	}
}

// sharedBytes estimates the size of the stored chunks that the content and its base would have in common. A run of
// copies need not be contiguous in the base, because empty space is copied from one place again and again.
func (p *deltaPlan) sharedBytes() (shared int64) {
	run := int64(0)
	for _, one := range p.steps {
		run += one.length
		switch {
		case one.reusesChunks:
			shared += one.length
		case one.isCopy:
			shared += max(0, min(one.length, run-unsharedCopyBytes))
		default:
			run = 0
		}
	}
	return shared
}

// isWorthwhile is false, too, if the content could not be read to its end.
func (p *deltaPlan) isWorthwhile() bool {
	return p.planned == p.size && p.copied*deltaRatioMax >= p.size
}

func (s step) canAppend(next step) bool {
	if s.chunks != nil || next.chunks != nil {
		return s.chunks != nil && next.chunks != nil && len(s.chunks) < stepChunksMax && s.length < deltaCopyBytesMax
	}
	if s.isCopy {
		isAlike := next.isCopy && next.reusesChunks == s.reusesChunks
		return isAlike && s.baseStart+s.length == next.baseStart && s.length < deltaCopyBytesMax
	}
	return !next.isCopy && s.length < pieceBytes
}

func (s *Store) assemble(ctx context.Context, sent requests) (result wire.Fields, err error) {
	return s.streamResult(ctx, "cairn.v1.DeltaService/Assemble", pb.AssembleResponseResult, sent)
}
