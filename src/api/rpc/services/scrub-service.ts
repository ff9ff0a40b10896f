// cairn.v1.ScrubService: starts scrubs, and reports their progress and findings.

import type { ServiceImpl } from '@connectrpc/connect';
import { throwIfCanceled } from '../../../base/async/interruptible.js';
import type { Clock } from '../../../base/clock.js';
import type { BlobHash, Digest } from '../../../base/digest.js';
import { errorReason } from '../../../base/errors.js';
import { taskLimits } from '../../../base/limits/task.js';
import { formatRootLabel, type RootLabel } from '../../../base/names/root-label.js';
import type { BlobStore } from '../../../base/store/blob-store.js';
import type { ScrubService } from '../../../gen/cairn/v1/scrub_service_pb.js';
import type { ChunkedScrubber } from '../../../savings/scrub-chunked.js';
import type { LocalStore } from '../../../store/cas/local-store.js';
import type { Scrubbed } from '../../../store/cas/scrub/scrubber.js';
import { damagedRanges } from '../../../store/cas/verify-blob.js';
import { toDigestMessage } from '../blobs/digest-message.js';
import { untilDone } from '../call/until-done.js';

export interface ScrubDeps {
  readonly scrubber: Pick<ChunkedScrubber, 'state' | 'checkedSince' | 'scrubNow'> &
    Partial<Pick<ChunkedScrubber, 'damageLocator'>>;
  /** The undecorated store, so that these reads do not count as uses. */
  readonly damaged: Pick<LocalStore, 'listDamaged' | 'open'>;
  /** The blobs whose reads failed at their last check. Undefined on a disk, whose scrubber logs them. */
  readonly listUnreadable?: (() => Promise<readonly Digest[]>) | undefined;
}

export interface ScrubServiceDeps extends ScrubDeps {
  readonly store: Pick<BlobStore, 'usage'>;
  readonly clock: Pick<Clock, 'after'>;
  /** Undefined on a server without metadata. */
  readonly retention?: { referrersOf(blob: BlobHash): Promise<RootLabel | undefined> } | undefined;
}

export function scrubService(deps: ScrubServiceDeps): ServiceImpl<typeof ScrubService> {
  const { scrubber, damaged, store, clock, retention } = deps;
  const describe = async (digest: Digest, signal: AbortSignal) => {
    throwIfCanceled(signal);
    // The manifest or the tree that references the blob may be unreadable too.
    const root = await retention?.referrersOf(digest.hash).catch((error: unknown) => {
      if (errorReason(error) !== 'bucket_refused') throw error;
      return undefined;
    });
    return { digest: toDigestMessage(digest), neededBy: root ? formatRootLabel(root) : '', root };
  };
  return {
    async getScrubState() {
      // Behind a load balancer, another server may have just ended the scrub. Without the metadata, the last count stands.
      await deps.listUnreadable?.().catch(() => {});
      const { checkedSince, checkedPart, damaged, unreadable } = scrubber.state;
      return {
        checkedSinceMs: BigInt(checkedSince),
        checkedPercent: Math.floor(100 * checkedPart),
        damagedCount: BigInt(damaged),
        unreadableCount: BigInt(unreadable),
      };
    },
    async *checkBlobs({ whole }, { signal }) {
      const { bytes: totalBytes } = await store.usage();
      let latest: Pick<Scrubbed, 'blobs' | 'bytes'> = { blobs: 0, bytes: 0 };
      const onProgress = (scrubbed: Scrubbed) => {
        latest = scrubbed;
      };
      for await (const done of untilDone(scrubber.scrubNow({ signal, onProgress, whole }), clock)) {
        yield {
          blobCount: BigInt(latest.blobs),
          blobBytes: BigInt(latest.bytes),
          totalBytes: BigInt(totalBytes),
          done,
        };
      }
    },
    async *listDamagedBlobs({ withUnreadable }, { signal }) {
      const locateInChunks = scrubber.damageLocator?.();
      let after: BlobHash | undefined;
      for (let left = scrubber.state.damaged; left > 0;) {
        const limit = Math.min(left, taskLimits.scrubListCountMax);
        const found = await damaged.listDamaged({ after, limit });
        for (const digest of found) {
          const ranges = (await locateInChunks?.(digest)) ?? (await damagedRanges(damaged, digest)) ?? [];
          yield {
            ...(await describe(digest, signal)),
            damaged: ranges.map(({ start, end }) => ({ start: BigInt(start), length: BigInt(end - start) })),
          };
        }
        after = found.at(-1)?.hash;
        left = found.length < limit ? 0 : left - found.length;
      }
      for (const digest of (withUnreadable && (await deps.listUnreadable?.())) || [])
        yield { ...(await describe(digest, signal)), isUnreadable: true };
    },
  };
}
