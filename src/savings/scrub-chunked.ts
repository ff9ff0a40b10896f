// The part of a scrub that concerns chunked blobs, for every backend. A scrubber reads only their records, since it reads
// their chunks and manifest nodes as the blobs that they are. The check of claims then applies its findings to each blob.

import { yieldTurn } from '../base/async/interruptible.js';
import { type Digest, hashKey } from '../base/digest.js';
import { errorCode } from '../base/errors.js';
import { boundedMap } from '../base/memory/bounded-map.js';
import type { ByteRange } from '../base/range.js';
import { ManifestReader } from '../format/chunk/manifest-reader.js';
import type { Scrubbed, Scrubber, ScrubOptions } from '../store/cas/scrub/scrubber.js';
import { damagedRanges, damagedRangesCountMax } from '../store/cas/verify-blob.js';
import type { ClaimTracker } from './claim-tracker.js';
import type { SavingsBackend } from './savings-backend.js';

/** The damaged chunks whose ranges one listing remembers. */
const locatedChunksCountMax = 4096;

type BlobScrubber = Pick<Scrubber, 'state' | 'checkedSince' | 'scrubNow'>;

export interface ScrubNowOptions extends ScrubOptions {
  /** Also hashes each chunked blob whole. */
  readonly whole?: boolean | undefined;
}

export interface ChunkedScrubberDeps {
  readonly scrubber: BlobScrubber;
  readonly backend: Pick<SavingsBackend, 'store' | 'chunks'>;
  readonly tracker: Pick<ClaimTracker, 'checkBlobs'>;
}

export class ChunkedScrubber implements BlobScrubber {
  constructor(private readonly deps: ChunkedScrubberDeps) {}

  get state(): BlobScrubber['state'] {
    return this.deps.scrubber.state;
  }

  /** The chunks of a blob may be anywhere in the store. */
  checkedSince(hash: Digest['hash']): number | undefined {
    const { scrubber, backend } = this.deps;
    if (backend.store.findStored(hash)?.encoding !== 'chunked') return scrubber.checkedSince(hash);
    return scrubber.state.checkedSince || undefined;
  }

  /** When this resolves, every blob that has a damaged chunk is marked as damaged. */
  async scrubNow(options: ScrubNowOptions = {}): Promise<Scrubbed> {
    const scrubbed = await this.deps.scrubber.scrubNow(options);
    await this.deps.tracker.checkBlobs(() => yieldTurn(options.signal), options.whole);
    return scrubbed;
  }

  /**
   * Returns a function like `damagedRanges`, for one listing. It reads only the chunks that are not known to be intact, each
   * once. It returns undefined unless the blob is chunked and has such a chunk.
   */
  damageLocator(): (blob: Digest) => Promise<ByteRange[] | undefined> {
    const { store, chunks } = this.deps.backend;
    const located = boundedMap<string, readonly ByteRange[]>(locatedChunksCountMax);
    const rangesIn = async (chunk: Digest) => {
      if (store.findStored(chunk.hash)?.isDamaged === false) return [];
      const key = hashKey(chunk.hash);
      const ranges = located.get(key) ?? (await damagedRanges(chunks, chunk)) ?? [{ start: 0, end: chunk.size }];
      located.set(key, ranges);
      return ranges;
    };
    return async ({ hash }) => {
      const manifest = await store.manifestOf(hash);
      if (manifest === undefined) return undefined;
      const found: ByteRange[] = [];
      try {
        for await (const { digest, offset } of new ManifestReader(chunks, manifest).chunksFrom(0)) {
          for (const { start, end } of await rangesIn(digest)) {
            const joined = found.at(-1)?.end === offset + start ? found.pop() : undefined;
            if (found.length === damagedRangesCountMax) return found;
            found.push({ start: joined?.start ?? offset + start, end: offset + end });
          }
        }
      } catch (error) {
        if (errorCode(error) !== 'corrupt') throw error;
        return undefined;
      }
      return found.length > 0 ? found : undefined;
    };
  }
}
