// One publisher of a stream. What it sends while a piece is being stored becomes the next piece, which is stored while the stream gets
// the one before. It ends when somebody else writes to the stream or stops it, and adds nothing after that.

import { limits } from '../../base/limits.js';
import { type AppendDeps, type StoredRecords, storeRecords } from './append-records.js';
import { takenOver } from './stream-catalog.js';
import { checkRecord, type StreamRecord } from './stream-record.js';
import type { StreamTail } from './stream-rows.js';
import type { KnownTail } from './stream-tails.js';

export interface StreamWriterDeps extends AppendDeps {
  /** Aborts with a `CairnError` when this server stops: the publisher goes on at another. */
  readonly leaving: AbortSignal;
}

export class StreamWriter {
  readonly #deps: StreamWriterDeps;
  #known: KnownTail;
  #waiting: StreamRecord[] = [];
  #waitingBytes = 0;
  #isComplete = false;
  #failure: unknown;
  /** Nothing more is going to be stored. */
  #isOver = false;
  #wake: (() => void)[] = [];

  constructor(deps: StreamWriterDeps, known: KnownTail) {
    this.#deps = deps;
    this.#known = known;
  }

  /** The tail as this publisher has left it. */
  get left(): KnownTail {
    return this.#known;
  }

  get id(): string {
    return this.#known.tail.id;
  }

  /** What lies before it is durable. */
  get end(): number {
    return this.#known.tail.end;
  }

  /** Takes all that comes, as long as there is room. Never rejects: `ends` tells what was wrong, when it has stored what came before. */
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

  /** Takes nothing more. */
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
    await this.#until(() => this.#waitingBytes < limits.publishedBytesWaitingMax || this.#isOver);
  }

  /** Stores what has been added, piece by piece, and yields the end of the stream after each. `conflict` when another has taken over. */
  async *ends(): AsyncGenerator<number, void> {
    const { leaving } = this.#deps;
    const leave = () => this.#end(leaving.reason);
    leaving.addEventListener('abort', leave);
    if (leaving.aborted) leave();
    let next = this.#storeNext(this.#known.tail);
    try {
      for (let stored = await next; stored !== undefined; stored = await next) {
        const written = stored.commit(this.#known.revision).finally(stored.release);
        next = this.#storeNext(stored.tail, written);
        const known = await written;
        if (known === undefined) throw takenOver(this.#known.tail.key);
        this.#known = known;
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

  /** Has everybody go who waits for room or for records. Nothing more is stored. */
  close(): void {
    this.#isOver = true;
    this.#awaken();
  }

  /** Undefined when there is nothing more. */
  #storeNext(tail: StreamTail, written?: Promise<unknown>): Promise<StoredRecords | undefined> {
    const store = async () => {
      await this.#until(() => this.#waiting.length > 0 || this.#isComplete || this.#isOver);
      const records = this.#isOver ? [] : this.#take();
      return records.length === 0 ? undefined : storeRecords(this.#deps, tail, records, written);
    };
    const commitRoot = store();
    // It is told when the records are waited for.
    commitRoot.catch(() => {});
    return commitRoot;
  }

  #take(): StreamRecord[] {
    let bytes = 0;
    let count = 0;
    for (const record of this.#waiting) {
      bytes += record.bytes.length;
      if (count === limits.pieceRecordsCountMax || bytes > limits.pieceBytesMax) break;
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
  return bytes.length + limits.streamRecordHeadBytes;
}
