// Large ByteStream uploads, which outlive their calls so that a client can resume them. Each is one write to the store,
// whose source waits for the next call. Bytes are addressed by offset and repeats are skipped, so two calls may even feed one
// upload, as when the server has not noticed that the first is dead. The store verifies the digest at the end.

import { type Deferred, deferred } from '../../../base/async/deferred.js';
import { Semaphore } from '../../../base/async/semaphore.js';
import type { Clock } from '../../../base/clock.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';

/** Uploads by resource name. All methods can be called across threads. */
export interface UploadHolder {
  /** Undefined for an unknown upload. */
  receivedBytes(name: string): Promise<number | undefined>;
  /** Resolves when the store has consumed the piece. Returns whether the blob is stored, which ends the upload. */
  append(name: string, offset: number, piece: Uint8Array): Promise<boolean>;
  /** Resolves when the blob is stored. */
  finish(name: string): Promise<void>;
}

export class OpenUpload {
  receivedBytes = 0;
  /** Settles when the store's write does. */
  readonly stored: Promise<unknown>;
  #isStored = false;
  #failure: { readonly reason: unknown } | undefined;
  readonly #abort = new AbortController();
  readonly #turns = new Semaphore(1);
  /** The next piece for the store, or undefined at the end; and the store's request for the one after it. */
  #piece: Deferred<Uint8Array | undefined> = deferred();
  #consumed: Deferred<void> = deferred();

  constructor(write: (source: AsyncIterable<Uint8Array>, signal: AbortSignal) => Promise<unknown>) {
    this.stored = write(this.#pieces(), this.#abort.signal);
    const end = (failure?: { readonly reason: unknown }) => {
      this.#isStored = failure === undefined;
      this.#failure = failure;
      this.#consumed.resolve();
    };
    this.stored.then(
      () => end(),
      (reason: unknown) => end({ reason }),
    );
  }

  async *#pieces(): AsyncGenerator<Uint8Array> {
    for (let piece = await this.#piece.promise; piece !== undefined; piece = await this.#piece.promise) {
      this.#piece = deferred();
      yield piece;
      this.#consumed.resolve();
    }
  }

  append(offset: number, piece: Uint8Array): Promise<boolean> {
    return this.#turns.run(async () => {
      if (offset > this.receivedBytes && !this.#isStored) throw notReceived(offset, this.receivedBytes);
      const rest = piece.subarray(Math.max(0, this.receivedBytes - offset));
      if (rest.length > 0 && !this.#isStored && this.#failure === undefined) {
        this.#consumed = deferred();
        this.#piece.resolve(rest);
        await this.#consumed.promise;
        this.receivedBytes += rest.length;
      }
      if (this.#failure !== undefined) throw this.#failure.reason;
      return this.#isStored;
    });
  }

  finish(): Promise<void> {
    return this.#turns.run(async () => {
      this.#piece.resolve(undefined);
      await this.stored;
    });
  }

  cancel(): void {
    this.#abort.abort();
  }
}

interface Entry {
  readonly upload: OpenUpload;
  /** A resumed call may be in another thread, so only a pause shows that it has ended. */
  state: 'in first call' | 'resumed' | 'idle';
  cancelExpiry(): void;
}

/** The uploads that began in this thread. */
export class OpenUploads implements UploadHolder {
  readonly #entries = new Map<string, Entry>();
  #isClosed = false;

  /** Interrupted uploads may take `idleBytesMax` of temporary space in total. */
  constructor(
    private readonly clock: Pick<Clock, 'after'>,
    private readonly idleBytesMax: number,
  ) {}

  /**
   * Begins an upload, and passes it to `feed`. It expires only after that call. An interrupted upload with this name is
   * replaced. Returns undefined if one is still receiving bytes, or if too many are open.
   */
  begin<T>(
    name: string,
    write: ConstructorParameters<typeof OpenUpload>[0],
    feed: (upload: OpenUpload) => Promise<T>,
  ): Promise<T> | undefined {
    const replaced = this.#entries.get(name);
    const isRefused = replaced ? replaced.state !== 'idle' : this.#entries.size >= limits.openUploadsCountMax;
    if (isRefused || this.#isClosed) return undefined;
    replaced?.upload.cancel();
    const entry: Entry = { upload: new OpenUpload(write), state: 'in first call', cancelExpiry() {} };
    this.#entries.set(name, entry);
    const forget = () => {
      entry.cancelExpiry();
      if (this.#entries.get(name) === entry) this.#entries.delete(name);
    };
    entry.upload.stored.then(forget, forget);
    return feed(entry.upload).finally(() => this.#setIdle(name, entry));
  }

  #setIdle(name: string, entry: Entry): void {
    if (this.#entries.get(name) !== entry) return;
    entry.state = 'idle';
    entry.cancelExpiry = this.clock.after(limits.openUploadIdleMilliseconds, () => entry.upload.cancel());
    this.#cancelExcess();
  }

  /** Keeps the latest interrupted uploads that fit. */
  #cancelExcess(): void {
    let idleBytes = 0;
    for (const { upload, state } of [...this.#entries.values()].reverse()) {
      if (state !== 'idle') continue;
      if (idleBytes + upload.receivedBytes > this.idleBytesMax) upload.cancel();
      else idleBytes += upload.receivedBytes;
    }
  }

  async receivedBytes(name: string): Promise<number | undefined> {
    return this.#entries.get(name)?.upload.receivedBytes;
  }

  async append(name: string, offset: number, piece: Uint8Array): Promise<boolean> {
    return this.#use(name).append(offset, piece);
  }

  async finish(name: string): Promise<void> {
    return this.#use(name).finish();
  }

  #use(name: string): OpenUpload {
    const entry = this.#entries.get(name);
    if (entry === undefined) throw unknownUpload();
    if (entry.state === 'in first call') return entry.upload;
    entry.state = 'resumed';
    entry.cancelExpiry();
    entry.cancelExpiry = this.clock.after(limits.resumedUploadPauseMillisecondsMax, () => this.#setIdle(name, entry));
    return entry.upload;
  }

  /** Cancels all uploads, since closing the store waits for its writes. */
  close(): void {
    this.#isClosed = true;
    for (const { upload } of this.#entries.values()) upload.cancel();
  }
}

/** The uploads of all threads. A client that resumes has a new connection, which another thread may serve. */
export class AllUploads implements UploadHolder {
  readonly #holders = new Set<UploadHolder>();

  /** Returns a function that removes the holder. */
  add(holder: UploadHolder): () => void {
    this.#holders.add(holder);
    return () => this.#holders.delete(holder);
  }

  async receivedBytes(name: string): Promise<number | undefined> {
    return (await this.#find(name))?.receivedBytes;
  }

  async append(name: string, offset: number, piece: Uint8Array): Promise<boolean> {
    return (await this.#holderOf(name)).append(name, offset, piece);
  }

  async finish(name: string): Promise<void> {
    return (await this.#holderOf(name)).finish(name);
  }

  async #holderOf(name: string): Promise<UploadHolder> {
    const found = await this.#find(name);
    if (found === undefined) throw unknownUpload();
    return found.holder;
  }

  /** After a restart from the beginning, two threads may have the upload. The one with more bytes continues. */
  async #find(name: string): Promise<{ holder: UploadHolder; receivedBytes: number } | undefined> {
    // A thread that fails to respond has exited, and its uploads with it.
    const ask = async (holder: UploadHolder) => {
      const receivedBytes = await holder.receivedBytes(name).catch(() => undefined);
      return receivedBytes === undefined ? [] : [{ holder, receivedBytes }];
    };
    const found = (await Promise.all([...this.#holders].map(ask))).flat();
    return found.sort((one, other) => other.receivedBytes - one.receivedBytes)[0];
  }
}

export function notReceived(offset: number, receivedBytes: number): CairnError {
  return new CairnError('out_of_range', `write_offset is ${offset}, but the server has only ${receivedBytes} bytes`);
}

/** Clients retry after `unavailable`, and query the status first. */
function unknownUpload(): CairnError {
  return new CairnError('unavailable', 'the upload has ended; query its status, and resume from there');
}
