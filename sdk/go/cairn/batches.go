package cairn

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
)

// inBatches splits digests into runs that fit in one message. A blob above batchedBlobBytesMax is alone in its run.
func inBatches(digests []Digest) (batches [][]Digest) {
	for len(digests) > 0 {
		count, size := 0, int64(0)
		for count < min(len(digests), batchItemsMax) && digests[count].Size <= min(batchedBlobBytesMax, batchBytesMax-size) {
			size += digests[count].Size
			count++
		}
		count = max(count, 1)
		batches, digests = append(batches, digests[:count]), digests[count:]
	}
	return batches
}

func (d Digest) isLarge() bool { return d.Size > smallBlobBytesMax }

// isStreamed reports whether a run of inBatches is one large blob.
func isStreamed(batch []Digest) bool { return len(batch) == 1 && batch[0].isLarge() }

// inParallel calls work for each index below count. The first error cancels the rest, and is returned.
func inParallel(ctx context.Context, count, concurrencyMax int, work func(ctx context.Context, index int) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var workers sync.WaitGroup
	for next, i := new(atomic.Int64), 0; i < min(count, concurrencyMax); i++ {
		workers.Go(func() {
			for taken := int(next.Add(1)); taken <= count && ctx.Err() == nil; taken = int(next.Add(1)) {
				if err := work(ctx, taken-1); err != nil {
					cancel(err)
				}
			}
		})
	}
	workers.Wait()
	return context.Cause(ctx)
}

// largestFirst is the order in which no large blob interrupts a batch.
func largestFirst(a, b Digest) int { return cmp.Compare(b.Size, a.Size) }
