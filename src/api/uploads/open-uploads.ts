// Large uploads, which outlive their calls so that a client can resume them. Each is one write to the store,
// whose source waits for the next call. Bytes are addressed by offset and repeats are skipped, so two calls may even feed one
// upload, as when the server has not noticed that the first is dead. The store verifies the digest at the end.

import { Interruptible } from '../../base/async/interruptible.js';
import { Semaphore } from '../../base/async/semaphore.js';
import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { fileLimits } from '../../base/limits/file.js';
import type { ByteRange } from '../../base/range.js';
import type { WriteResult } from '../../base/store/blob-store.js';

/** How long an interrupted upload waits. */
const openUploadIdleMilliseconds = 120_000;
const partsCheckMilliseconds = 5000;
/** After a longer pause, a resumed upload counts as interrupted again. */
const resumedUploadPauseMillisecondsMax = 10_000;

export interface UploadStatus {
  readonly receivedBytes: number;
  /** Whether its first call has ended, or has stalled, as on a connection whose loss the server has not noticed. */
  readonly wasInterrupted: boolean;
}

/** An account that has `UploadPart` calls in flight, and the age of the oldest. */
export interface PartSender {
  readonly account: string;
  readonly ageMilliseconds: number;
}

/** The uploads of a thread or a node, by name. All methods can be called across threads and nodes. */
export interface UploadHolder {
  /** Undefined for an unknown upload. */
  status(name: string): Promise<UploadStatus | undefined>;
  /** Resolves when the store has consumed the piece. Returns a result if the blob is stored, which ends the upload. */
  append(name: string, offset: number, piece: Uint8Array): Promise<WriteResult | undefined>;
  /** Resolves when the blob is stored. */
  finish(name: string): Promise<WriteResult>;
  /** May list an account once for each thread. */
  partSenders(): Promise<PartSender[]>;
}

export interface UploadNames {
  readonly name: string;
  /** A second name, which several uploads may have. It stands for the longest of them, and then for the one that was fed last. */
  readonly alias?: string | undefined;
}

export interface UploadPlace {
  readonly name: string;
  /** Absent for this node. */
  readonly nodeId?: string;
}

export type FoundUpload = UploadPlace & UploadStatus;

/** The uploads of all nodes. All methods can be called across threads. */
export interface UploadFinder extends Pick<UploadHolder, 'partSenders'> {
  /** After a restart from the beginning, a name may have several. Returns one that reaches a `start` above 0, or else the longest. */
  find(name: string, start: number): Promise<FoundUpload | undefined>;
  append(place: UploadPlace, offset: number, piece: Uint8Array): Promise<WriteResult | undefined>;
  finish(place: UploadPlace): Promise<WriteResult>;
}

/** The uploads of this thread, and those of all threads and nodes. */
export interface Uploads {
  readonly own: OpenUploads;
  readonly all: UploadFinder;
}

class OpenUpload {
  receivedBytes = 0;
  /** When it last received bytes, by the monotonic clock. */
  movedAt: number;
  /** Settles when the store's write does. */
  readonly stored: Promise<WriteResult>;
  #result: WriteResult | undefined;
  #failure: { readonly reason: unknown } | undefined;
  readonly #abort = new AbortController();
  readonly #turns = new Semaphore(1);
  /** The next piece for the store, or undefined at the end; and the store's request for the one after it. */
  #piece: PromiseWithResolvers<Uint8Array | undefined> = Promise.withResolvers();
  #consumed: PromiseWithResolvers<void> = Promise.withResolvers();

  constructor(
    write: (source: AsyncIterable<Uint8Array>, signal: AbortSignal) => Promise<WriteResult>,
    private readonly clock: Pick<Clock, 'monotonic'>,
  ) {
    this.movedAt = clock.monotonic();
    this.stored = write(this.#pieces(), this.#abort.signal);
    this.stored.then(
      (result) => {
        this.#result = result;
        this.#consumed.resolve();
      },
      (reason: unknown) => {
        // The client has not canceled anything, and should retry.
        this.#failure = { reason: this.#abort.signal.aborted ? unknownUpload() : reason };
        this.#consumed.resolve();
      },
    );
  }

  get hasStalled(): boolean {
    return this.clock.monotonic() - this.movedAt >= fileLimits.uploadStalledMilliseconds;
  }

  async *#pieces(): AsyncGenerator<Uint8Array> {
    for (let piece = await this.#piece.promise; piece !== undefined; piece = await this.#piece.promise) {
      this.#piece = Promise.withResolvers();
      yield piece;
      this.#consumed.resolve();
    }
  }

  append(offset: number, piece: Uint8Array): Promise<WriteResult | undefined> {
    return this.#turns.run(async () => {
      if (offset > this.receivedBytes && !this.#result) throw notReceived(offset, this.receivedBytes);
      // A whole piece keeps its identity, since it may be a `StoredPiece`.
      const rest = offset < this.receivedBytes ? piece.subarray(this.receivedBytes - offset) : piece;
      if (rest.length > 0 && !this.#result && this.#failure === undefined) {
        this.#consumed = Promise.withResolvers();
        this.#piece.resolve(rest);
        await this.#consumed.promise;
        this.receivedBytes += rest.length;
        this.movedAt = this.clock.monotonic();
      }
      if (this.#failure !== undefined) throw this.#failure.reason;
      return this.#result;
    });
  }

  finish(): Promise<WriteResult> {
    return this.#turns.run(async () => {
      this.#piece.resolve(undefined);
      return this.stored;
    });
  }

  cancel(): void {
    this.#abort.abort();
  }
}

interface Entry extends UploadNames {
  readonly upload: OpenUpload;
  readonly account: string;
  /**
   * A resumed call may be in another thread, so only a pause shows that it has ended. An upload in parts never counts as
   * idle. It is `between parts` once a check has found no part on its way.
   */
  state: 'in first call' | 'in parts' | 'between parts' | 'resumed' | 'idle' | 'committing';
  /** For an upload in parts: when it got its last part, and when the next was last seen on its way. */
  usedAt: number;
  awaitedAt: number;
  cancelExpiry(): void;
}

const isInParts = ({ state }: Entry) => state === 'in parts' || state === 'between parts';

/** The uploads that began in this thread. */
export class OpenUploads implements UploadHolder {
  readonly #entries = new Map<string, Entry>();
  /** The `UploadPart` calls in flight in this thread, oldest first. Their uploads may be anywhere. */
  readonly #parts = new Set<{ readonly account: string; readonly begunAt: number }>();
  #cancelCheck: (() => void) | undefined;
  #isClosed = false;

  /** Interrupted uploads may take `idleBytesMax` of temporary space in total. The latest may exceed that briefly. */
  constructor(
    private readonly clock: Pick<Clock, 'after' | 'monotonic'>,
    private readonly idleBytesMax: number,
    private readonly all: Pick<UploadFinder, 'partSenders'>,
  ) {}

  /**
   * Begins an upload, and passes it to `feed`. It expires only after that call. An interrupted upload with this name is
   * replaced. Returns undefined if one is still receiving bytes, or if too many are open.
   */
  begin<T>(
    names: UploadNames,
    account: string,
    write: ConstructorParameters<typeof OpenUpload>[0],
    feed: (upload: OpenUpload) => Promise<T>,
  ): Promise<T> | undefined {
    const replaced = this.#entries.get(names.name);
    const isRefused = replaced ? replaced.state !== 'idle' : !this.#makeRoomFor(account);
    if (isRefused || this.#isClosed) return undefined;
    replaced?.upload.cancel();
    const entry = this.#add(names, account, write);
    return feed(entry.upload).finally(() => this.#setIdle(entry));
  }

  /** Begins an upload that `append` feeds, unless it is open already. Throws `overloaded` if too many are. */
  openForParts(names: UploadNames, account: string, write: ConstructorParameters<typeof OpenUpload>[0]): void {
    if (this.#isClosed) throw unknownUpload();
    if (this.#entries.has(names.name)) return;
    if (!this.#makeRoomFor(account)) throw new CairnError('overloaded', 'too many uploads are open; try again');
    this.#add(names, account, write).state = 'in parts';
    this.#use(names.name);
    if (this.#cancelCheck === undefined) this.#checkPartsLater();
  }

  /** Notes an `UploadPart` call before its message arrives. Returns a function to call at its end. */
  expectPart(account: string): () => void {
    const part = { account, begunAt: this.clock.monotonic() };
    this.#parts.add(part);
    return () => this.#parts.delete(part);
  }

  async partSenders(): Promise<PartSender[]> {
    const oldest = new Map([...this.#parts].reverse().map(({ account, begunAt }) => [account, begunAt]));
    return Array.from(oldest, ([account, begunAt]) => ({ account, ageMilliseconds: this.clock.monotonic() - begunAt }));
  }

  #checkPartsLater(): void {
    const check = async () => {
      await this.#checkParts();
      this.#cancelCheck = undefined;
      if (!this.#isClosed && [...this.#entries.values()].some(isInParts)) this.#checkPartsLater();
    };
    this.#cancelCheck = this.clock.after(partsCheckMilliseconds, () => void check());
  }

  /**
   * Expires the uploads in parts. Only a whole message names its upload, so any part of the same account keeps one open.
   * That part must have begun in time, or a busy account's abandoned uploads would stay forever.
   */
  async #checkParts(): Promise<void> {
    const askedAt = this.clock.monotonic();
    const isQuiet = (entry: Entry) =>
      isInParts(entry) && askedAt - entry.usedAt >= fileLimits.uploadStalledMilliseconds;
    if (![...this.#entries.values()].some(isQuiet)) return;
    const begunAt = new Map<string, number>();
    for (const { account, ageMilliseconds } of await this.all.partSenders().catch(() => []))
      begunAt.set(account, Math.min(askedAt - ageMilliseconds, begunAt.get(account) ?? askedAt));
    for (const entry of [...this.#entries.values()].filter(isQuiet)) {
      const isAwaited = (begunAt.get(entry.account) ?? Infinity) <= entry.usedAt + openUploadIdleMilliseconds;
      entry.state = isAwaited ? 'in parts' : 'between parts';
      if (isAwaited) entry.awaitedAt = askedAt;
      else if (askedAt - Math.max(entry.usedAt, entry.awaitedAt) >= openUploadIdleMilliseconds) entry.upload.cancel();
    }
  }

  /**
   * At the limit, cancels the least recently fed upload of the account that has the most. Unless that evens out their
   * shares, the upload must have stalled, or uploads would replace each other and none would finish.
   */
  #makeRoomFor(account: string): boolean {
    if (this.#entries.size < fileLimits.openUploadsCountMax) return true;
    const counts = new Map<string, number>();
    for (const entry of this.#entries.values()) counts.set(entry.account, (counts.get(entry.account) ?? 0) + 1);
    const leadOf = (entry: Entry) => counts.get(entry.account)! - (counts.get(account) ?? 0);
    const [victim] = [...this.#entries]
      .filter(([, { state }]) => state !== 'in first call' && state !== 'committing')
      .filter(
        ([, entry]) =>
          leadOf(entry) > 1 || (leadOf(entry) >= 0 && entry.state !== 'in parts' && entry.upload.hasStalled),
      )
      .sort(([, one], [, other]) => leadOf(other) - leadOf(one) || one.upload.movedAt - other.upload.movedAt);
    if (victim === undefined) return false;
    const [name, { upload }] = victim;
    this.#entries.delete(name);
    upload.cancel();
    return true;
  }

  #add({ name, alias }: UploadNames, account: string, write: ConstructorParameters<typeof OpenUpload>[0]): Entry {
    const entry: Entry = {
      name,
      alias,
      upload: new OpenUpload(write, this.clock),
      account,
      state: 'in first call',
      usedAt: 0,
      awaitedAt: 0,
      cancelExpiry() {},
    };
    this.#entries.set(name, entry);
    const forget = () => {
      entry.cancelExpiry();
      if (this.#entries.get(name) === entry) this.#entries.delete(name);
    };
    entry.upload.stored.then(forget, forget);
    return entry;
  }

  #setIdle(entry: Entry): void {
    if (this.#entries.get(entry.name) !== entry || entry.state === 'committing') return;
    entry.state = 'idle';
    // An upload that is too large to keep waits only for its client's immediate retry.
    const fits = entry.upload.receivedBytes <= this.idleBytesMax;
    const lifetime = fits ? openUploadIdleMilliseconds : resumedUploadPauseMillisecondsMax;
    entry.cancelExpiry = this.clock.after(lifetime, () => entry.upload.cancel());
    this.#cancelExcess(fits ? undefined : entry.upload);
  }

  /** Keeps the latest interrupted uploads that fit. */
  #cancelExcess(exempt: OpenUpload | undefined): void {
    let idleBytes = 0;
    for (const { upload, state } of [...this.#entries.values()].reverse()) {
      if (state !== 'idle' || upload === exempt) continue;
      if (idleBytes + upload.receivedBytes > this.idleBytesMax) upload.cancel();
      else idleBytes += upload.receivedBytes;
    }
  }

  #find(name: string): Entry | undefined {
    return (
      this.#entries.get(name) ??
      [...this.#entries.values()]
        .filter(({ alias }) => alias === name)
        .sort(({ upload: a }, { upload: b }) => b.receivedBytes - a.receivedBytes || b.movedAt - a.movedAt)[0]
    );
  }

  async status(name: string): Promise<UploadStatus | undefined> {
    const entry = this.#find(name);
    if (entry === undefined) return undefined;
    const { receivedBytes, hasStalled } = entry.upload;
    return { receivedBytes, wasInterrupted: entry.state !== 'in first call' || hasStalled };
  }

  async append(name: string, offset: number, piece: Uint8Array): Promise<WriteResult | undefined> {
    return this.#use(name).upload.append(offset, piece);
  }

  async finish(name: string): Promise<WriteResult> {
    const entry = this.#use(name);
    // A bucket or a tier only now starts to send the blob on, which can take longer than any pause.
    entry.state = 'committing';
    entry.cancelExpiry();
    return entry.upload.finish();
  }

  #use(name: string): Entry {
    const entry = this.#find(name);
    if (entry === undefined) throw unknownUpload();
    if (entry.state === 'in first call' || entry.state === 'committing') return entry;
    entry.cancelExpiry();
    if (isInParts(entry)) {
      entry.state = 'in parts';
      entry.usedAt = this.clock.monotonic();
      return entry;
    }
    entry.state = 'resumed';
    entry.cancelExpiry = this.clock.after(resumedUploadPauseMillisecondsMax, () => this.#setIdle(entry));
    return entry;
  }

  /** Cancels all uploads, since closing the store waits for its writes. */
  close(): void {
    this.#isClosed = true;
    this.#cancelCheck?.();
    for (const { upload } of this.#entries.values()) upload.cancel();
  }
}

/** An upload as one call sees it. Only its first call has `stored`. */
export type FedUpload = Pick<OpenUpload, 'append' | 'finish'> & Partial<Pick<OpenUpload, 'stored'>>;

/** Throws `out_of_range` unless the upload has all bytes before `start`. */
export function resumeUpload(all: UploadFinder, found: FoundUpload | undefined, start: number): FedUpload {
  if (found === undefined || start > found.receivedBytes) throw notReceived(start, found?.receivedBytes ?? 0);
  return fedAt(all, found);
}

/** `key` is the upload's name in a holder, or its place in a finder. */
export function fedAt<Key>(
  uploads: {
    append(key: Key, offset: number, piece: Uint8Array): Promise<WriteResult | undefined>;
    finish(key: Key): Promise<WriteResult>;
  },
  key: Key,
): FedUpload {
  return { append: (offset, piece) => uploads.append(key, offset, piece), finish: () => uploads.finish(key) };
}

/**
 * Appends one call's bytes, which must fit into `range`, and returns the offset after them. Stops early, with `stored`,
 * if another writer stores the blob.
 */
export async function feedUpload(
  upload: FedUpload,
  source: AsyncIterable<Uint8Array>,
  range: ByteRange,
): Promise<{ readonly end: number; readonly stored?: WriteResult | undefined }> {
  const pieces = new Interruptible(source);
  // The write may end while the client stalls.
  const storeEnded = Symbol('the write has ended');
  const interrupt = () => pieces.interrupt(storeEnded);
  upload.stored?.then(interrupt, interrupt);
  let end = range.start;
  try {
    for (let piece = await pieces.next(); piece !== undefined; piece = await pieces.next()) {
      if (end + piece.length > range.end)
        throw new CairnError('digest_mismatch', `more bytes than the ${range.end} declared`);
      const stored = await upload.append(end, piece);
      if (stored !== undefined) return { end, stored };
      end += piece.length;
    }
    return { end };
  } catch (error) {
    if (error !== storeEnded) throw error;
    return { end, stored: await upload.stored };
  } finally {
    pieces.abandon();
  }
}

export function notReceived(offset: number, receivedBytes: number): CairnError {
  const cause =
    receivedBytes === 0
      ? 'the upload has not begun with these credentials or has expired, or its server has restarted or is unreachable'
      : `the server has only ${receivedBytes} bytes`;
  return new CairnError(
    'out_of_range',
    `the write offset is ${offset}, but ${cause}; continue at offset ${receivedBytes}`,
  );
}

/** Clients retry after `unavailable`, and query the status first. */
export function unknownUpload(): CairnError {
  return new CairnError('unavailable', 'the upload has ended; query its status, and resume from there');
}
