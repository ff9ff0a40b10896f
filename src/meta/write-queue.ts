// The queue in front of an engine's group commit. It keeps the call order, and bounds the bytes that wait.

import { Batcher, type Queued } from '../base/async/batcher.js';
import { CairnError } from '../base/errors.js';
import { metadataLimits } from '../base/limits/metadata.js';
import { mib } from '../base/units.js';

/** Bytes of transactions queued for commit. Further ones are refused. */
const kvQueueBytesMax = 64 * mib;

export type QueuedWrite<Command, Result> = Queued<{ readonly command: Command; readonly bytes: number }, Result>;

export class WriteQueue<Command, Result> {
  readonly #batcher: Batcher<QueuedWrite<Command, Result>['request'], Result>;
  #queuedBytes = 0;
  #isClosed = false;

  /** `commit` gets one batch at a time, and settles its writes. A batch is full when it reaches `batchBytesMax`. */
  constructor(
    private readonly batchBytesMax: number,
    commit: (batch: readonly QueuedWrite<Command, Result>[]) => Promise<void>,
  ) {
    this.#batcher = new Batcher({ select: (queue) => this.#select(queue), run: commit });
  }

  /** Throws `overloaded` if the queue is full, and `unavailable` if it is closed. */
  async add(command: Command, bytes: number): Promise<Result> {
    if (this.#isClosed) throw new CairnError('unavailable', 'the metadata store is closed');
    if (this.#queuedBytes + bytes > kvQueueBytesMax) {
      throw new CairnError('overloaded', `the metadata write queue is full (${this.#queuedBytes} bytes)`);
    }
    this.#queuedBytes += bytes;
    return this.#batcher.add({ command, bytes });
  }

  /** Waits for the queued writes. */
  close(): Promise<void> {
    this.#isClosed = true;
    return this.#batcher.idle();
  }

  #select(queue: readonly QueuedWrite<Command, Result>[]): QueuedWrite<Command, Result>[] {
    let bytes = 0;
    let count = 0;
    while (count < queue.length && count < metadataLimits.kvBatchCountMax && bytes < this.batchBytesMax) {
      bytes += queue[count++]!.request.bytes;
    }
    this.#queuedBytes -= bytes;
    return queue.slice(0, count);
  }
}
