// Compresses the cold blobs that are records of the log. It samples them to find the segments that are worth a pass, and
// the pass compresses them as it copies them. So the chunks of a file keep their order, and their old space returns with
// each segment.

import type { BlobHash } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import type { BlobHandle } from '../../base/store/blob-store.js';
import type { Log } from '../../lib/log/log.js';
import type { NewRecord } from '../../lib/log/record.js';
import type { Compactor } from './compactor.js';
import { compressBlob, estimateSaving, isCompressibleSize } from './encoding/compress-blob.js';
import type { ColdBlobs, LogCompression, LogSurvey, Pause } from './encoding/encodable-store.js';
import { type BlobLocator, openBlob } from './files/open-blob.js';
import { compressedPackedRecord, type PlacedBlob } from './rows/blob-records.js';
import { type BlobRow, isPathKnown } from './rows/table-slot.js';
import type { Recoding } from './segment-pass.js';
import { verifyBlob } from './verify-blob.js';
import type { BlobCommitsDeps } from './writes/blob-commits.js';

export interface PackedCompressionDeps extends Pick<BlobCommitsDeps, 'catalog' | 'allow'> {
  readonly log: Log;
  readonly compactor: Compactor;
  readonly locator: BlobLocator;
}

interface Surveyed {
  /** The cold blobs that may shrink. */
  count: number;
  savedBytes: number;
}

export class PackedCompression implements LogCompression {
  /** The segments that were not worth a pass, with their `count`. Only more cold blobs justify sampling them again. */
  #declined = new Map<number, number>();

  constructor(private readonly deps: PackedCompressionDeps) {}

  has(hash: BlobHash): boolean {
    return this.deps.catalog.find(hash)?.large === false;
  }

  joinCompaction(findCold: () => ColdBlobs | undefined): void {
    this.deps.compactor.usualRecoding = () => {
      const cold = findCold();
      return cold && this.#recodingOf(cold);
    };
  }

  obstacles(): Promise<string[]> {
    return this.deps.compactor.obstacles();
  }

  survey(cold: ColdBlobs, isThorough: boolean): LogSurvey {
    const { catalog, compactor } = this.deps;
    const declined = isThorough ? new Map<number, number>() : this.#declined;
    const segments = new Map<number, Surveyed>();
    const isWorth = (id: number) =>
      compactor.isWorthRecoding(id, segments.get(id)!.savedBytes, isThorough ? 'all' : 'conversion');
    return {
      add: async (hash) => {
        const id = catalog.find(hash)?.segment;
        if (id === undefined) return;
        const segment = segments.getOrInsert(id, { count: 0, savedBytes: 0 });
        const savedBytes = declined.has(id) || isWorth(id) ? undefined : await this.#sample(hash, cold.pause);
        segment.savedBytes += savedBytes ?? 0;
        if (savedBytes !== 0) segment.count++;
      },
      finish: async (mayCopy) => {
        let [isFinished, hasCopied] = [true, false];
        this.#declined = new Map();
        for (const [id, { count }] of segments) {
          if (count > (declined.get(id) ?? count)) isFinished = false;
          else if (count > 0 && !isWorth(id)) this.#declined.set(id, declined.get(id) ?? count);
        }
        const chosen = [...segments.keys()].filter(isWorth).sort((a, b) => a - b);
        // Otherwise the first copies would land in a segment that is about to be copied.
        if (chosen.includes(this.deps.log.end.segment)) this.deps.log.roll();
        for (const id of chosen) {
          const isGone =
            (await mayCopy(catalog.usage.liveBytes(id))) && (await compactor.compact(id, this.#recodingOf(cold)));
          [isFinished, hasCopied] = [isFinished && isGone, hasCopied || isGone];
        }
        if (hasCopied) await compactor.sealCopies();
        return isFinished;
      },
    };
  }

  /** Returns about how much compression saves, and marks the blob if that is too little. */
  async #sample(hash: BlobHash, pause: Pause): Promise<number> {
    await pause();
    const handle = await openBlob(this.deps.locator, hash);
    if (handle === undefined) return 0;
    const savedBytes = await estimateSaving(handle).finally(() => handle.close());
    if (savedBytes === 0) markIncompressible(this.deps, hash);
    return savedBytes;
  }

  #recodingOf({ isCold, pause }: ColdBlobs): Recoding {
    return {
      pause,
      recode: async (blob, payload, paced) => {
        const { hash } = blob.digest;
        const isPlain = blob.kind === 'packed' && blob.storedSize === undefined;
        return isPlain && isCompressible(this.deps.catalog.find(hash)) && isCold(hash)
          ? this.#compress(blob, payload, paced)
          : undefined;
      },
    };
  }

  async #compress(
    { digest, collectable }: PlacedBlob,
    payload: Uint8Array,
    pause: Pause,
  ): Promise<NewRecord | undefined> {
    const read: BlobHandle['read'] = async ({ start, end }) => payload.subarray(start, end);
    const frames: Uint8Array[] = [];
    const table = await compressBlob({ digest, read }, (some) => void frames.push(...some), pause).catch(
      async (error: unknown) => {
        if (errorCode(error) !== 'corrupt') throw error;
        // The fault may be in the frames, and then the blob moves as it is.
        await verifyBlob(this.deps.locator, digest.hash, pause);
      },
    );
    if (table === undefined) return void markIncompressible(this.deps, digest.hash);
    await this.deps.allow();
    return compressedPackedRecord(digest, frames, collectable);
  }
}

export function isCompressible(row: BlobRow | undefined): row is BlobRow {
  if (row === undefined || row.damaged || row.keyRecord || row.encoding !== undefined) return false;
  return isCompressibleSize(row.size) && !isPathKnown(row);
}

/** Later passes skip the blob. */
export function markIncompressible({ catalog }: Pick<BlobCommitsDeps, 'catalog'>, hash: BlobHash): void {
  const row = catalog.find(hash);
  if (isCompressible(row)) catalog.place(hash, { ...row, encoding: 'incompressible' });
}
