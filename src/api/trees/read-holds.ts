// The read holds of one server: they keep a tree, a file version or a blob while a caller reads it in many steps. A hold
// expires unless its reader renews it. Readers of the same content share one `ReaderHold`. Main thread only.

import type { Clock } from '../../base/clock.js';
import { formatHash, hashKey } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { type HeldContent, readHoldMilliseconds } from '../../base/held-content.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { loadManifestNode } from '../../format/chunk/manifest-reader.js';
import { nodesOf } from '../../format/tree/node-source.js';
import { TreeReader } from '../../format/tree/tree-reader.js';
import { manifestsReferrer } from '../../names/file/file-roots.js';
import { treeReferrer } from '../../names/tree/tree-roots.js';
import { ReaderHold } from '../../store/gc/reader-hold.js';
import { type Retention, referrerOf } from '../../store/gc/retaining-store.js';
import type { Referrer } from '../../store/gc/root.js';

/** Each sweep asks every hold. */
const holdsCountMax = 4096;
/** A held blob takes about 30 bytes of memory once a sweep has run. */
const blobsCountMax = 10_000_000;
/** The share of a cache that read-only callers may hold. Without a bound, the right to read could stop all uploads. */
const readOnlyShareMax = 0.5;

export interface ReadHoldsDeps {
  readonly store: Pick<BlobStore, 'open' | 'stat'>;
  readonly retention: Pick<Retention, 'hold' | 'release'>;
  readonly clock: Pick<Clock, 'after'>;
  /** Undefined unless the server is a cache. */
  readonly cacheBytes: number | undefined;
}

export interface ReadHoldCalls {
  /** Takes or renews a hold. Throws `not_found`, `invalid_argument` for content of another kind, and `overloaded` at a limit. */
  take(id: string, content: HeldContent, isReadOnly: boolean): Promise<void>;
  /** Does nothing for an unknown id. */
  end(id: string): Promise<void>;
}

interface MeasuredContent {
  readonly referrer: Referrer;
  readonly blobsCount: number;
  readonly bytes: number;
}

interface SharedContent extends MeasuredContent {
  readonly hold: ReaderHold;
  readersCount: number;
  readOnlyCount: number;
}

export class ReadHolds implements ReadHoldCalls {
  /** The function that ends each hold, by id. */
  readonly #ends = new Map<string, () => void>();
  readonly #contents = new Map<string, SharedContent>();
  #blobsCount = 0;
  #readOnlyBytes = 0;

  constructor(private readonly deps: ReadHoldsDeps) {}

  async take(id: string, content: HeldContent, isReadOnly: boolean): Promise<void> {
    const key = content.kind + hashKey(content.hash);
    const measured = this.#contents.get(key) ?? (await measure(this.deps.store, content));
    if (this.#ends.size >= holdsCountMax && !this.#ends.has(id)) throw tooMuchHeld();
    const leave = this.#join(key, measured, isReadOnly);
    this.#ends.get(id)?.();
    const end = () => {
      cancelExpiry();
      this.#ends.delete(id);
      leave();
    };
    const cancelExpiry = this.deps.clock.after(readHoldMilliseconds, end);
    this.#ends.set(id, end);
  }

  async end(id: string): Promise<void> {
    this.#ends.get(id)?.();
  }

  close(): void {
    for (const end of this.#ends.values()) end();
  }

  /** Adds a reader of the content, and returns the function that removes it. */
  #join(key: string, { referrer, blobsCount, bytes }: MeasuredContent, isReadOnly: boolean): () => void {
    const { retention, cacheBytes = Number.POSITIVE_INFINITY } = this.deps;
    const known = this.#contents.get(key);
    if (known === undefined && this.#blobsCount + blobsCount > blobsCountMax) throw tooMuchHeld();
    if (isReadOnly && !known?.readOnlyCount && this.#readOnlyBytes + bytes > readOnlyShareMax * cacheBytes)
      throw tooMuchHeld();
    const shared = known ?? {
      referrer,
      blobsCount,
      bytes,
      hold: new ReaderHold(retention, referrer),
      readersCount: 0,
      readOnlyCount: 0,
    };
    this.#contents.set(key, shared);
    if (shared.readersCount++ === 0) this.#blobsCount += blobsCount;
    if (isReadOnly && shared.readOnlyCount++ === 0) this.#readOnlyBytes += bytes;
    return () => {
      if (isReadOnly && --shared.readOnlyCount === 0) this.#readOnlyBytes -= bytes;
      if (--shared.readersCount > 0) return;
      this.#blobsCount -= blobsCount;
      this.#contents.delete(key);
      shared.hold.end();
    };
  }
}

/** Reads only the root. */
async function measure(store: ReadHoldsDeps['store'], { kind, hash }: HeldContent): Promise<MeasuredContent> {
  if (kind === 'tree') {
    const { itemCount, fileBytes } = await TreeReader.open(nodesOf(store), hash);
    return { referrer: treeReferrer(store, hash), blobsCount: itemCount, bytes: fileBytes };
  }
  const [found] = await store.stat([hash]);
  const missing = () => new CairnError('not_found', `there is no ${kind} ${formatHash(hash)}`);
  if (found === undefined) throw missing();
  if (kind === 'blob') return { referrer: referrerOf([hash]), blobsCount: 1, bytes: found.size };
  const { chunkCount, bytes } = await loadManifestNode(store, hash).catch((cause: unknown) => {
    if (!(cause instanceof CairnError) || cause.code !== 'corrupt') throw cause;
    if (cause.reason === 'content_lost') throw missing();
    throw new CairnError('invalid_argument', `${formatHash(hash)} is not a file manifest`, { cause });
  });
  return { referrer: manifestsReferrer(store, [hash]), blobsCount: chunkCount, bytes };
}

function tooMuchHeld(): CairnError {
  return new CairnError(
    'overloaded',
    'readers hold as much as this server allows: read without a hold, or try again later',
  );
}
