// A publisher's state across reconnects. Records are buffered until acknowledged, and resent on the next call.

import type { MessageInitShape } from '@bufbuild/protobuf';
import { CairnError } from '../../base/errors.js';
import { streamLimits } from '../../base/limits/stream.js';
import { mib } from '../../base/units.js';
import { type PublishRequestSchema, StreamRecord_Type as RecordType } from '../../gen/cairn/v1/stream_service_pb.js';
import { sequenceArgument, wrongType } from '../arguments.js';
import { type BytesInput, bytesArgument, isBytesInput } from '../content-argument.js';
import { sourceError } from '../transport/error-codes.js';

/** Unacknowledged bytes that a publishing client buffers for resending before it blocks. */
const publishedBytesKeptMax = 16 * mib;

export interface PublishedRecord {
  /** At least one byte. */
  readonly bytes: BytesInput;
  /** Marks data that readers need first, such as a video header. Late readers first get the latest such record. */
  readonly isMetadata?: boolean | undefined;
  /** Any integer. Defaults to the time when the server receives the record, in Unix milliseconds. */
  readonly timestamp?: number | undefined;
}

export type PublishedRecords = AsyncIterable<PublishedRecord | BytesInput> | Iterable<PublishedRecord | BytesInput>;

type Request = MessageInitShape<typeof PublishRequestSchema>;
type PublishedStream = Pick<Request, 'streamKey' | 'contentType' | 'publisherId'>;

export class Publication {
  readonly #source: AsyncIterator<PublishedRecord | BytesInput>;
  readonly #stream: PublishedStream;
  /** A pending read from the source, possibly started by an earlier call. */
  #next: Promise<IteratorResult<PublishedRecord | BytesInput>> | undefined;
  #isNextSettled = false;
  /** Unacknowledged records with their end offsets. */
  #unacknowledged: { readonly record: ReturnType<typeof toMessage>; readonly end: number }[] = [];
  #sentEnd = 0;
  #hasAll = false;
  /** The number of the current call. Generators of earlier calls stop. */
  #call = 0;
  #hasResponse = false;
  #wake = () => {};
  id = '';
  /** Everything before this offset is durable. */
  end = 0;

  constructor(given: PublishedRecords, stream: PublishedStream) {
    const records = sequenceArgument(given, 'records');
    this.#source = Symbol.asyncIterator in records ? records[Symbol.asyncIterator]() : oneByOne(records);
    this.#stream = stream;
  }

  get hasBacklog(): boolean {
    return this.#unacknowledged.length > 0;
  }

  /** Yields the requests of one call. Records wait for the first response, which gives the offset to resume at. */
  async *requests(): AsyncGenerator<Request> {
    const call = ++this.#call;
    this.#hasResponse = false;
    this.#wake();
    const isOpen = () => call === this.#call;
    yield { ...this.#stream, streamId: this.id };
    while (isOpen() && !this.#hasResponse) await this.#change();
    for (const { record } of [...this.#unacknowledged]) if (isOpen()) yield { records: [record] };
    while (isOpen()) {
      const bufferedBytes = this.#sentEnd - this.end + this.#unacknowledged.length * streamLimits.streamRecordHeadBytes;
      if (bufferedBytes > publishedBytesKeptMax) {
        await this.#change();
        continue;
      }
      this.#next ??= this.#read();
      // Waiting for a quiet source directly would keep every failed call in memory, with its copies of the records.
      if (!this.#isNextSettled) {
        await this.#change();
        continue;
      }
      const { done, value } = await this.#next;
      // A later call is waiting for the same record.
      if (!isOpen()) return;
      this.#next = undefined;
      this.#hasAll = done === true;
      if (done) return;
      const record = toMessage(value, 'a record');
      this.#sentEnd += record.data.length;
      this.#unacknowledged.push({ record, end: this.#sentEnd });
      yield { records: [record] };
    }
  }

  /** Marks all before `end` as durable. Unless one of our records ends there, another publisher wrote: `conflict`. */
  acknowledge(id: string, end: number): void {
    if (this.id === '') {
      this.id = id;
      this.#sentEnd = end;
      this.end = end;
    }
    if (end !== this.end && !this.#unacknowledged.some((entry) => entry.end === end)) {
      throw new CairnError('conflict', 'another publisher is writing to the stream');
    }
    this.#unacknowledged = this.#unacknowledged.filter((entry) => entry.end > end);
    this.end = end;
    this.#hasResponse = true;
    this.#wake();
  }

  /** Call when the server ends the call. Throws `unavailable` unless every record was acknowledged. */
  ended(): void {
    if (this.#hasAll && this.#unacknowledged.length === 0) return;
    throw new CairnError('unavailable', 'the server ended the call before all records were published');
  }

  close(): void {
    this.#call += 1;
    this.#wake();
    // Not awaited, because the source may be stalled.
    void this.#source.return?.()?.catch(() => {});
  }

  #read(): Promise<IteratorResult<PublishedRecord | BytesInput>> {
    const next = this.#source.next().catch((error: unknown) => Promise.reject(sourceError(error)));
    const settled = () => {
      this.#isNextSettled = true;
      this.#wake();
    };
    this.#isNextSettled = false;
    next.then(settled, settled);
    return next;
  }

  #change(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }
}

async function* oneByOne<T>(items: Iterable<T>): AsyncGenerator<T> {
  yield* items;
}

export function toMessage(published: PublishedRecord | BytesInput, name: string) {
  const record: PublishedRecord = isBytesInput(published) ? { bytes: published } : published;
  if (record?.bytes === undefined) throw wrongType(name, 'bytes, a string or { bytes }', published);
  const { bytes, isMetadata = false, timestamp } = record;
  const type = isMetadata ? RecordType.METADATA : RecordType.DATA;
  return {
    type,
    data: bytesArgument(bytes, `${name}.bytes`),
    ...(timestamp !== undefined && { timestampMs: BigInt(timestamp) }),
  };
}
