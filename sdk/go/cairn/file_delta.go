// Uploads a version of a file as its changes, planned in one pass over the content. A chunk that the base has stored is
// reused. Each run of other chunks, a gap, is cut into transfer chunks, which are compared with those of the base's
// spare chunks alone.

package cairn

import (
	"context"
	"io"
	"slices"
	"sync"

	"github.com/lumeofs/lumeofs-go-sdk/internal/bridge"
	"github.com/lumeofs/lumeofs-go-sdk/internal/fastcdc"
	"github.com/lumeofs/lumeofs-go-sdk/internal/filestamp"
	"github.com/lumeofs/lumeofs-go-sdk/internal/pb"
	"github.com/lumeofs/lumeofs-go-sdk/internal/wire"
	"lukechampine.com/blake3"
)

// storedChunks are those of a base.
type storedChunks struct {
	rows   []chunkRow
	starts []int64
	// indexes has the first of equal chunks.
	indexes map[chunkRow]int
	size    int64
	chunking
}

// chunking says by one of its sizes how the server cuts the new content.
type chunking struct{ average, fixed int64 }

// filePlan is the result of the first pass over the content.
type filePlan struct {
	deltaPlan
	// base is nil if the steps name stored chunks.
	base   wire.Message
	digest Digest
	// isOfChunks means that the digest is the result of hashChunks, which the server can check in a session too.
	isOfChunks bool
	hashAgain  func() (Digest, error)
}

// tryFileDelta is like tryDelta, for a file whose base is a manifest or nil. It looks in the whole store unless a base
// has half of the file. It returns no id if the caller must upload everything. It fails if the content changes, because
// that upload would store the new content at the old size.
func (s *Store) tryFileDelta(
	ctx context.Context, fileName string, content *io.SectionReader, base, target wire.Message, options UploadOptions,
) (fileID string, err error) {
	size := content.Size()
	if base == nil && size < lookedUpBytesMin {
		return "", nil
	}
	mayHaveChanged := filestamp.Watch(content)
	var plan filePlan
	if base != nil && !s.looksUnrelated(ctx, content, size, base) {
		if plan, err = s.planFile(ctx, content, base); err != nil {
			plan = filePlan{}
		}
	}
	if size >= lookedUpBytesMin && 2*plan.copied < size {
		// A refusal leaves no chunk size, and so no plan.
		server, _ := s.unary(ctx, "cairn.v1.DeltaService/ListChunks", nil)
		cut := chunking{server.Int(pb.ListChunksResponseAverageBytes), server.Int(pb.ListChunksResponseFixedBytes)}
		if other, isRead := s.planFromStore(ctx, fileName, content, cut); isRead && other.copied >= plan.copied {
			plan = other
		}
	}
	if plan.hashAgain == nil {
		return "", nil
	}
	// The server may stop waiting for a check that reads a large file. The check of the next attempt is quick.
	hashAgain := sync.OnceValues(plan.hashAgain)
	check := func() error {
		if !mayHaveChanged() {
			return nil
		}
		digest, err := hashAgain()
		if err == nil && (digest != plan.digest || digest.Size != content.Size()) {
			return bridge.NamedError("digest_mismatch", "the content changed during the upload")
		}
		return err
	}
	if !plan.isWorthwhile() {
		return "", check()
	}
	if plan.needsSession() {
		send := func(part bridge.Part) error { return s.appendDelta(ctx, content, plan, part, check) }
		delta := &bridge.Delta{Append: send, Check: check, IsVerified: plan.isOfChunks}
		return bridge.UploadDelta(ctx, s.files, fileName, content, options, delta)
	}
	header := plan.header(target)
	if !plan.isOfChunks {
		header = header.Bytes(pb.AssembleRequestHeaderDigest, plan.digest.encode())
	}
	if result, err := s.assemble(ctx, plan.requests(content, header, check)); err == nil {
		return result.Text(pb.AssembleResponseResultFileId), nil
	}
	return "", check()
}

// needsSession is false for a delta that sends little, which is one call like any upload. The chunks of one without a
// base may be those of an earlier session.
func (p filePlan) needsSession() bool {
	return p.base == nil || p.size-p.copied > bridge.SmallFileBytesMax
}

// header adds the base and the digest of the chunks to the other fields of Assemble's header.
func (p filePlan) header(fields wire.Message) wire.Message {
	if p.base != nil {
		fields = fields.Bytes(pb.AssembleRequestHeaderBase, p.base)
	}
	if p.isOfChunks {
		fields = fields.Bytes(pb.AssembleRequestHeaderChunksDigest, p.digest.encode())
	}
	return fields
}

// appendDelta repeats whole the step that has the part's offset. The server skips what it has.
func (s *Store) appendDelta(
	ctx context.Context, content io.ReaderAt, plan filePlan, part bridge.Part, check func() error,
) error {
	plan.steps = plan.steps[slices.IndexFunc(plan.steps, func(one step) bool { return one.start+one.length > part.Offset }):]
	session := wire.Message{}.Text(pb.AssembleRequestSessionUploadId, part.UploadID).
		Int(pb.AssembleRequestSessionOffset, part.Offset).Text(pb.AssembleRequestSessionSender, part.Sender).
		Text(pb.AssembleRequestSessionAfter, part.After)
	sent := plan.requests(content, plan.header(wire.Message{}.Bytes(pb.AssembleRequestHeaderSession, session).
		Int(pb.AssembleRequestHeaderResumeOffset, plan.steps[0].start)), check)
	sent.isOnce = true
	_, err := s.assemble(ctx, sent)
	return err
}

// planFile compares the file like a blob if the server lists no stored chunks.
func (s *Store) planFile(ctx context.Context, content *io.SectionReader, base wire.Message) (filePlan, error) {
	size := content.Size()
	stored, isListed := s.listStored(ctx, base, false)
	if !isListed {
		hasher := blake3.New(len(Hash{}), nil)
		plan, err := s.planDelta(ctx, content, size, base, hasher)
		digest := Digest{Hash(hasher.Sum(nil)), plan.planned}
		hashAgain := func() (Digest, error) { return SumReader(ctx, io.NewSectionReader(content, 0, size)) }
		return filePlan{plan, base, digest, false, hashAgain}, err
	}
	plan, digest, err := s.planFromStored(ctx, content, base, stored)
	return stored.filePlan(ctx, content, plan, base, digest), err
}

// filePlan takes the result of hashChunks as its digest.
func (c chunking) filePlan(
	ctx context.Context, content *io.SectionReader, plan deltaPlan, base wire.Message, digest Digest,
) filePlan {
	hashAgain := func() (Digest, error) { return c.hashChunks(ctx, content, func([]byte, Digest) {}) }
	return filePlan{plan, base, digest, true, hashAgain}
}

// planFromStored also returns the result of hashChunks.
func (s *Store) planFromStored(
	ctx context.Context, content *io.SectionReader, base wire.Message, stored storedChunks,
) (deltaPlan, Digest, error) {
	size := content.Size()
	compared := comparison{stored: stored, average: averageFor(size), budget: stored.size * deltaCopyFactorMax}
	digest, err := stored.hashChunks(ctx, content, compared.add)
	if err != nil {
		return deltaPlan{}, digest, err
	}
	ranges := compared.rangesToList()
	windows := sampleOf(ranges, compared.average)
	sample, offsets := map[chunkRow]int{}, map[chunkRow]int64{}
	s.listRanges(ctx, base, compared.average, windows, func(row chunkRow, _ int64) { sample[row]++ })
	if compared.resembles(sample, len(windows)) {
		s.listRanges(ctx, base, compared.average, ranges, func(row chunkRow, offset int64) { offsets[row] = offset })
	}
	return compared.plan(size, offsets), digest, nil
}

// sampleOf spreads windows evenly over the ranges. It returns none if the ranges are too short to need a sample.
func sampleOf(ranges []byteRange, average int64) (windows []byteRange) {
	size, window := int64(0), sampleWindowChunks*average
	for _, one := range ranges {
		size += one.end - one.start
	}
	stride := max(rangeSampleRatioMin*window, size/rangeWindowsMax)
	if size < rangeWindowsMin*stride {
		return nil
	}
	skipped := stride / 2
	for _, one := range ranges {
		at := one.start + skipped
		for ; at < one.end; at += stride {
			windows = append(windows, byteRange{at, min(at+window, one.end)})
		}
		skipped = at - one.end
	}
	return windows
}

// listStored fails if the server lists no stored chunks, as for a base that it stores whole, or their sizes do not
// allow it.
func (s *Store) listStored(ctx context.Context, base wire.Message, isBlob bool) (stored storedChunks, isListed bool) {
	stored.indexes = map[chunkRow]int{}
	for len(stored.rows) <= storedChunksMax {
		rows, page, err := s.listPage(ctx, base, wire.Message{}.Int(pb.ListChunksRequestStart, stored.size))
		if err != nil || len(rows) == 0 {
			break
		}
		for _, row := range rows {
			if _, isKnown := stored.indexes[row]; !isKnown {
				stored.indexes[row] = len(stored.rows)
			}
			stored.rows, stored.starts = append(stored.rows, row), append(stored.starts, stored.size)
			stored.size += row.length()
		}
		if stored.size >= page.Int(pb.ListChunksResponseSizeBytes) {
			stored.average, stored.fixed = page.Int(pb.ListChunksResponseAverageBytes), page.Int(pb.ListChunksResponseFixedBytes)
			if isBlob {
				stored.average, stored.fixed = page.Int(pb.ListChunksResponseBlobAverageBytes), 0
			}
			return stored, stored.isValid()
		}
	}
	return stored, false
}

func (c chunking) isValid() bool {
	if c.fixed != 0 {
		return c.fixed >= fastcdc.AverageMin && c.fixed <= 4*fastcdc.AverageMax
	}
	return c.average >= fastcdc.AverageMin && c.average <= fastcdc.AverageMax && c.average&(c.average-1) == 0
}

// hashChunks cuts the content as the server does. It returns the size that it could read, with the hash of the chunks'
// hashes.
func (c chunking) hashChunks(
	ctx context.Context, content *io.SectionReader, onChunk func([]byte, Digest),
) (Digest, error) {
	newScanner, chunkSize := fastcdc.NewScanner, c.average
	if c.fixed != 0 {
		newScanner, chunkSize = fastcdc.NewFixedScanner, c.fixed
	}
	chunks := newScanner(cancelableReader{ctx, io.NewSectionReader(content, 0, content.Size())}, int(chunkSize))
	hasher, size := blake3.New(len(Hash{}), nil), int64(0)
	for chunks.Scan() {
		chunk := Sum(chunks.Bytes())
		// Writes to a hash cannot fail.
		_, _ = hasher.Write(chunk.Hash[:])
		size += chunk.Size
		onChunk(chunks.Bytes(), chunk)
	}
	return Digest{Hash(hasher.Sum(nil)), size}, chunks.Err()
}

type comparison struct {
	stored                   storedChunks
	average, budget, gapSize int64
	parts                    []comparedChunk
	// gap has the bytes of the current gap that are not cut yet.
	gap  []byte
	next int
}

// comparedChunk is a transfer chunk of a gap, or a chunk that the base has stored at baseStart.
type comparedChunk struct {
	row       chunkRow
	isStored  bool
	baseStart int64
}

func (c *comparison) add(chunk []byte, digest Digest) {
	row := rowOf(digest)
	index, isStored := c.stored.indexes[row]
	if !isStored || row.length() > c.budget {
		c.gap = append(c.gap, chunk...)
		c.gapSize += row.length()
		c.cutGap(4 * int(c.average))
		return
	}
	// Preferring the next chunk keeps a run of identical chunks in one step.
	if c.next < len(c.stored.rows) && c.stored.rows[c.next] == row {
		index = c.next
	}
	c.cutGap(1)
	c.parts = append(c.parts, comparedChunk{row, true, c.stored.starts[index]})
	c.budget -= row.length()
	c.next = index + 1
}

func (c *comparison) cutGap(restMin int) {
	rest := c.gap
	for len(rest) >= restMin {
		length := fastcdc.Cut(rest, int(c.average))
		c.parts = append(c.parts, comparedChunk{row: rowOf(Sum(rest[:length]))})
		rest = rest[length:]
	}
	c.gap = append(c.gap[:0], rest...)
}

// rangesToList returns one copy of each intact chunk that the base has more often than the content, or twice in a row,
// as it has empty space. Each of these two kinds is limited to a multiple of the size of the gaps.
func (c *comparison) rangesToList() (ranges []byteRange) {
	rows, first := c.stored.rows, c.stored.indexes
	spare, isRun := make([]int32, len(rows)), make([]bool, len(rows))
	for index, row := range rows {
		spare[first[row]]++
		if index > 0 && rows[index-1] == row {
			isRun[first[row]] = true
		}
	}
	for _, part := range c.parts {
		if part.isStored {
			spare[first[part.row]]--
		}
	}
	listed := map[bool]int64{}
	for index, row := range rows {
		if (spare[index] <= 0 && !isRun[index]) || listed[isRun[index]] >= c.gapSize*deltaRatioMax || row.isLost() {
			continue
		}
		if start := c.stored.starts[index]; len(ranges) == 0 || ranges[len(ranges)-1].end != start {
			ranges = append(ranges, byteRange{start, start})
		}
		ranges[len(ranges)-1].end += row.length()
		listed[isRun[index]] += row.length()
	}
	return ranges
}

// resembles reports whether the gaps have enough chunks of a sample to justify listing all ranges. Equal chunks of the
// sample each count. It removes the matches from the sample.
func (c *comparison) resembles(sample map[chunkRow]int, windowCount int) bool {
	matches := 0
	for _, part := range c.parts {
		if !part.isStored {
			matches += sample[part.row]
			delete(sample, part.row)
		}
	}
	return matches*windowsPerMatchMax >= windowCount
}

func (c *comparison) plan(size int64, offsets map[chunkRow]int64) deltaPlan {
	c.cutGap(1)
	plan := deltaPlan{size: size, budget: c.budget, offsets: offsets}
	for _, part := range c.parts {
		if part.isStored {
			plan.add(step{length: part.row.length(), baseStart: part.baseStart, isCopy: true, reusesChunks: true})
		} else {
			plan.addChunk(part.row)
		}
	}
	return plan
}
