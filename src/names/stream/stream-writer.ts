// Writes the records of one publisher, with group commit and pipelining: records that arrive during a write form the
// next piece, which is stored while the previous one is committed. Once another client writes to the stream or stops
// it, the writer fails and appends nothing more.

import { streamLimits } from '../../base/limits/stream.js';
import { growthCost, type WriteRules } from '../../base/names/namespace.js';
import { mib } from '../../base/units.js';
import { type AppendDeps, type StoredRecords, storeRecords } from './append-records.js';
import { takenOver } from './stream-catalog.js';
import { checkRecord, type StreamRecord } from './stream-record.js';
import type { StreamTail } from './stream-rows.js';
import type { KnownTail } from './stream-tails.js';

/** Backpressure: the server stops reading from a publisher that has this many bytes waiting to be stored. */
const publishedBytesWaitingMax = 4 * mib;

export interface StreamWriterDeps extends AppendDeps {
  /** Aborts with a `CairnError` when this server stops, so that the publisher resumes on another. */
  readonly leaving: AbortSignal;
  readonly rules: WriteRules;
}

export class StreamWriter {
  #waiting: StreamRecord[] = [];
  #waitingBytes = 0;
  #isComplete = false;
  #failure: unknown;
  /** No more records will be stored. */
  #isOver = false;
  #wake: (() => void)[] = [];

  constructor(
    private readonly deps: StreamWriterDeps,
    private known: KnownTail,
  ) {}

  get publisher(): string | undefined {
    return this.known.tail.publisher;
  }

  get id(): string {
    return this.known.tail.id;
  }

  /** All bytes before this offset are durable. */
  get end(): number {
    return this.known.tail.end;
  }

  /** Queues the records, with backpressure. Never rejects: `ends` throws any error after storing the earlier records. */
  async takeAll(source: AsyncIterable<readonly StreamRecord[]>): Promise<void> {
    try {
      for await (const records of source) {
        await this.#add(records);
        if (this.#isOver) return;
      }
      this.#end(undefined);
    } catch (error) {
      this.#end(error);
    }
  }

  #end(failure: unknown): void {
    this.#failure ??= failure;
    this.#isComplete = true;
    this.#awaken();
  }

  async #add(records: readonly StreamRecord[]): Promise<void> {
    for (const record of records) checkRecord(record);
    for (const record of records) this.#waitingBytes += memoryOf(record);
    this.#waiting.push(...records);
    this.#awaken();
    await this.#until(() => this.#waitingBytes < publishedBytesWaitingMax || this.#isOver);
  }

  /** Commits the queued records, yielding the stream's size after each piece. Throws `conflict` after a takeover. */
  async *ends(): AsyncGenerator<number, void> {
    const { leaving } = this.deps;
    const leave = () => this.#end(leaving.reason);
    leaving.addEventListener('abort', leave);
    if (leaving.aborted) leave();
    let next = this.#storeNext(this.known.tail);
    try {
      for (let stored = await next; stored !== undefined; stored = await next) {
        const written = this.#commit(stored).finally(stored.release);
        next = this.#storeNext(stored.tail, written);
        const known = await written;
        if (known === undefined) throw takenOver(this.known.tail.key);
        this.known = known;
        yield known.tail.end;
      }
      if (this.#failure !== undefined) throw this.#failure;
    } finally {
      leaving.removeEventListener('abort', leave);
      this.close();
      await next.then(
        (stored) => stored?.release(),
        () => {},
      );
    }
  }

  #commit(stored: StoredRecords): Promise<KnownTail | undefined> {
    const { tail, revision } = this.known;
    return this.deps.rules.charge(tail.key, growthCost(tail.end, stored.tail.end - tail.end), () =>
      stored.commit(revision),
    );
  }

  /** Stops storing, and wakes everything that waits for queue space or records. */
  close(): void {
    this.#isOver = true;
    this.#awaken();
  }

  /** Resolves to undefined when no records remain. */
  #storeNext(tail: StreamTail, written?: Promise<unknown>): Promise<StoredRecords | undefined> {
    const store = async () => {
      await this.#until(() => this.#waiting.length > 0 || this.#isComplete || this.#isOver);
      const records = this.#isOver ? [] : this.#take();
      return records.length === 0 ? undefined : storeRecords(this.deps, tail, records, written);
    };
    const storing = store();
    // The error surfaces where the result is awaited. Until then, avoid an unhandled rejection.
    storing.catch(() => {});
    return storing;
  }

  #take(): StreamRecord[] {
    let bytes = 0;
    let count = 0;
    for (const record of this.#waiting) {
      bytes += record.bytes.length;
      if (count === streamLimits.pieceRecordsCountMax || bytes > streamLimits.pieceBytesMax) break;
      count += 1;
    }
    const records = this.#waiting.splice(0, count);
    for (const record of records) this.#waitingBytes -= memoryOf(record);
    this.#awaken();
    return records;
  }

  async #until(condition: () => boolean): Promise<void> {
    while (!condition()) await new Promise<void>((resolve) => this.#wake.push(resolve));
  }

  #awaken(): void {
    const waiting = this.#wake;
    this.#wake = [];
    for (const wake of waiting) wake();
  }
}

function memoryOf({ bytes }: StreamRecord): number {
  return bytes.length + streamLimits.streamRecordHeadBytes;
}
