// What one publisher sends, over one call or several: records that the server has not called durable are kept, and sent again to the next.

import type { MessageInitShape } from '@bufbuild/protobuf';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { type PublishRequestSchema, StreamRecord_Type as RecordType } from '../../gen/cairn/v1/stream_service_pb.js';
import { checkSequence, wrongType } from '../arguments.js';
import { type BytesInput, bytesArgument, isBytesInput } from '../content-argument.js';
import { sourceError } from '../transport/error-codes.js';

export interface PublishedRecord {
  /** At least one byte. */
  readonly bytes: BytesInput;
  /** What readers need before anything else, such as the header of a video. Who joins later first gets the latest. */
  readonly isMetadata?: boolean | undefined;
  /** Any whole number; by default the time at which the server gets the record, in milliseconds of Unix time. */
  readonly timestamp?: number | undefined;
}

export type PublishedRecords = AsyncIterable<PublishedRecord | BytesInput> | Iterable<PublishedRecord | BytesInput>;

type Request = MessageInitShape<typeof PublishRequestSchema>;
type PublishedStream = Pick<Request, 'streamKey' | 'contentType' | 'publisherId'>;

export class Publication {
  readonly #source: AsyncIterator<PublishedRecord | BytesInput>;
  readonly #stream: PublishedStream;
  /** Asked of the source by a call that may have ended since. */
  #next: Promise<IteratorResult<PublishedRecord | BytesInput>> | undefined;
  /** Not known to be durable, each with the offset at which it ends. */
  #kept: { readonly record: ReturnType<typeof toMessage>; readonly end: number }[] = [];
  #sentEnd = 0;
  #hasAll = false;
  /** The number of the present call, whose requests alone are sent. */
  #call = 0;
  #hasAnswered = false;
  #wake = () => {};
  id = '';
  /** What lies before it is durable. */
  end = 0;

  constructor(records: PublishedRecords, stream: PublishedStream) {
    checkSequence(records, 'records');
    this.#source = Symbol.asyncIterator in records ? records[Symbol.asyncIterator]() : oneByOne(records);
    this.#stream = stream;
  }

  /** For one call. What comes behind the first request waits for the first answer, which says where to go on. */
  async *requests(): AsyncGenerator<Request> {
    const call = ++this.#call;
    this.#hasAnswered = false;
    this.#wake();
    const isOpen = () => call === this.#call;
    yield { ...this.#stream, streamId: this.id };
    while (isOpen() && !this.#hasAnswered) await this.#change();
    for (const { record } of [...this.#kept]) if (isOpen()) yield { records: [record] };
    while (isOpen()) {
      const keptBytes = this.#sentEnd - this.end + this.#kept.length * limits.streamRecordHeadBytes;
      if (keptBytes > limits.publishedBytesKeptMax) {
        await this.#change();
        continue;
      }
      this.#next ??= this.#source.next().catch((error: unknown) => Promise.reject(sourceError(error)));
      const { done, value } = await this.#next;
      // A later call has asked for the same.
      if (!isOpen()) return;
      this.#next = undefined;
      this.#hasAll = done === true;
      if (done) return;
      const record = toMessage(value, 'a record');
      this.#sentEnd += record.data.length;
      this.#kept.push({ record, end: this.#sentEnd });
      yield { records: [record] };
    }
  }

  /** The server has all that lies before `end`. `conflict` unless that is where one of the records ends: somebody else has added to the stream. */
  answered(id: string, end: number): void {
    if (this.id === '') {
      this.id = id;
      this.#sentEnd = end;
      this.end = end;
    }
    if (end !== this.end && !this.#kept.some((kept) => kept.end === end)) {
      throw new CairnError('conflict', 'somebody else publishes the same stream');
    }
    this.#kept = this.#kept.filter((kept) => kept.end > end);
    this.end = end;
    this.#hasAnswered = true;
    this.#wake();
  }

  /** The server has ended the call. `unavailable` unless it has everything. */
  ended(): void {
    if (this.#hasAll && this.#kept.length === 0) return;
    throw new CairnError('unavailable', 'the server has ended the call before all was published');
  }

  close(): void {
    this.#call += 1;
    this.#wake();
    // A source that never answers is not waited for.
    void this.#source.return?.()?.catch(() => {});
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
