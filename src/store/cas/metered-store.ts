// A `BlobStore` decorator that reports each operation to an observer. The server turns the reports into metrics.

import type { Clock } from '../../base/clock.js';
import type { BlobHash, Digest } from '../../base/digest.js';
import { CairnError, type ErrorCode, errorCode } from '../../base/errors.js';
import type { ByteRange } from '../../base/range.js';
import type {
  BlobHandle,
  BlobSource,
  BlobStat,
  BlobStore,
  DeleteOptions,
  ListOptions,
  NamedBlob,
  OpenOptions,
  StatOptions,
  StoreUsage,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from '../../base/store/blob-store.js';
import { ForwardingStore } from '../../base/store/forwarding-store.js';

export interface StoreOperation {
  readonly name: 'stat' | 'open' | 'read' | 'write' | 'write_many' | 'delete' | 'list' | 'usage';
  /** The latency by the monotonic clock. For a write it includes waiting for the source. */
  readonly milliseconds: number;
  /** For `write_many`, the code of the first blob that failed. */
  readonly outcome: ErrorCode | 'ok';
  /** The blob bytes read or written; 0 for other operations and on failure. */
  readonly bytes: number;
  /** The hits and misses of lookups and reads. */
  readonly found: number;
  readonly missing: number;
}

/** The fields that depend on the operation's result. */
type Outcome = Pick<StoreOperation, 'outcome' | 'bytes' | 'found' | 'missing'>;

const nothing: Outcome = { outcome: 'ok', bytes: 0, found: 0, missing: 0 };

export interface MeteredStoreDeps {
  readonly store: BlobStore;
  readonly clock: Clock;
  /** Called once per operation, before its caller gets the result. Must not throw. */
  readonly observe: (operation: StoreOperation) => void;
}

export class MeteredStore extends ForwardingStore {
  constructor(private readonly deps: MeteredStoreDeps) {
    super(deps.store);
  }

  async #metered<T>(
    name: StoreOperation['name'],
    run: () => Promise<T>,
    outcomeOf: (result: T) => Outcome = () => nothing,
  ): Promise<T> {
    const { clock, observe } = this.deps;
    const start = clock.monotonic();
    let result: T;
    try {
      result = await run();
    } catch (error) {
      observe({ ...nothing, name, milliseconds: clock.monotonic() - start, outcome: errorCode(error) });
      throw error;
    }
    const milliseconds = clock.monotonic() - start;
    const { outcome, bytes, found, missing } = outcomeOf(result);
    observe({ name, milliseconds, outcome, bytes, found, missing });
    return result;
  }

  override stat(hashes: readonly BlobHash[], options?: StatOptions): Promise<(BlobStat | undefined)[]> {
    return this.#metered(
      'stat',
      () => super.stat(hashes, options),
      (stats) => {
        let missing = 0;
        for (const stat of stats) if (stat === undefined) missing++;
        return { outcome: 'ok', bytes: 0, found: stats.length - missing, missing };
      },
    );
  }

  override async open(hash: BlobHash, options?: OpenOptions): Promise<BlobHandle | undefined> {
    const handle = await this.#metered(
      'open',
      () => super.open(hash, options),
      (opened) => (opened === undefined ? oneMissing : oneFound),
    );
    if (handle === undefined) return undefined;
    const metered = (range: ByteRange, read: () => Promise<Uint8Array>) =>
      this.#metered('read', read, () => moved(range.end - range.start));
    const readCompressed = handle.readCompressed?.bind(handle);
    return {
      digest: handle.digest,
      localPath: handle.localPath,
      willRead: handle.willRead,
      pieceBytesMax: handle.pieceBytesMax,
      readSlice: handle.readSlice,
      read: (range, scratch) => metered(range, () => handle.read(range, scratch)),
      readCompressed: readCompressed && ((range, scratch) => metered(range, () => readCompressed(range, scratch))),
      close: () => handle.close(),
    };
  }

  /** Reports a read only on success. Otherwise the caller falls back to `open`, which is reported. */
  override readNow(hash: BlobHash, target: Uint8Array): number | undefined {
    const start = this.deps.clock.monotonic();
    const bytes = super.readNow(hash, target);
    if (bytes !== undefined) this.#observeRead(start, bytes);
    return bytes;
  }

  override readRangeNow(digest: Digest, range: ByteRange, scratch: Uint8Array): Uint8Array | undefined {
    const start = this.deps.clock.monotonic();
    const bytes = super.readRangeNow(digest, range, scratch);
    if (bytes !== undefined) this.#observeRead(start, bytes.length);
    return bytes;
  }

  #observeRead(start: number, bytes: number): void {
    const { clock, observe } = this.deps;
    observe({ name: 'read', milliseconds: clock.monotonic() - start, outcome: 'ok', bytes, found: 1, missing: 0 });
  }

  override write(source: BlobSource, options?: WriteOptions): Promise<WriteResult> {
    return this.#metered(
      'write',
      () => super.write(source, options),
      // Chunks are counted as they are written.
      (result) => moved(options?.asChunks ? 0 : result.digest.size),
    );
  }

  override writeMany(blobs: readonly NamedBlob[], options?: WriteManyOptions): Promise<(WriteResult | CairnError)[]> {
    return this.#metered(
      'write_many',
      () => super.writeMany(blobs, options),
      (results) => ({
        ...nothing,
        outcome: results.find((result) => result instanceof CairnError)?.code ?? 'ok',
        bytes: results.reduce((sum, result) => (result instanceof CairnError ? sum : sum + result.digest.size), 0),
      }),
    );
  }

  override delete(hashes: readonly BlobHash[], options?: DeleteOptions): Promise<boolean[]> {
    return this.#metered('delete', () => super.delete(hashes, options));
  }

  override list(options: ListOptions): Promise<Digest[]> {
    return this.#metered('list', () => super.list(options));
  }

  override usage(): Promise<StoreUsage> {
    return this.#metered('usage', () => super.usage());
  }
}

const moved = (bytes: number): Outcome => ({ outcome: 'ok', bytes, found: 0, missing: 0 });
const oneFound: Outcome = { ...nothing, found: 1 };
const oneMissing: Outcome = { ...nothing, missing: 1 };
