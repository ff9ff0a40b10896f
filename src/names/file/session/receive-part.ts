// Streams the body of one request into an upload session, in any thread.

import type { ByteBudget } from '../../../base/async/byte-budget.js';
import { Interruptible } from '../../../base/async/interruptible.js';
import type { Clock } from '../../../base/clock.js';
import { CairnError } from '../../../base/errors.js';
import { fileLimits } from '../../../base/limits/file.js';
import { mib } from '../../../base/units.js';
import type { ChunkBatch, ChunkSink } from '../chunk-sink.js';
import { ChunkWriter, type FilePiece, sizeOfPiece, type Tail } from '../chunk-writer.js';
import type { UploadInfo, UploadRow } from '../upload-rows.js';
import type { UploadLease } from './upload-leases.js';
import { quietMilliseconds } from './upload-quota.js';
import type { UploadWriter } from './upload-writer.js';

/**
 * An upload session that receives data continuously saves its progress once both this many bytes and this much time
 * have passed. For a fast sender, syncing more often costs more than resending after a crash.
 */
export const uploadSaveBytes = 64 * mib;
export const uploadSaveMilliseconds = 1000;
/** A slow sender's session is saved or renewed after this share of `uploadIdleMilliseconds`, so that all nodes see that it is live. */
const uploadHeartbeatFraction = 0.5;

type SessionSink = ChunkSink & Pick<UploadWriter, 'row' | 'readTail'>;

/** A session that one request has to itself until it closes this. `row` is its state before the request. */
export interface PartSink extends SessionSink, Pick<UploadWriter, 'renew'>, Omit<UploadLease, 'release'> {
  /** Makes the last chunks and the bytes after them durable, and advances the session's offset. */
  save(last: ChunkBatch, tail: Tail | undefined): Promise<UploadInfo>;
}

export interface PartOptions {
  readonly signal?: AbortSignal | undefined;
  /** Keeps all of the part or nothing, for a source that verifies its bytes at their end. */
  readonly isAtomic?: boolean | undefined;
}

export interface ReceivePartDeps {
  readonly budget: ByteBudget;
  readonly clock: Clock;
}

/** Resolves when the part is durable. If the source fails or is interrupted, saves what arrived, then rejects. Closes the sink. */
export async function receivePart(
  { budget, clock }: ReceivePartDeps,
  sink: PartSink,
  source: AsyncIterable<FilePiece>,
  { signal, isAtomic = false }: PartOptions,
): Promise<UploadInfo> {
  const pieces = new Interruptible(source);
  const cancel = () => pieces.interrupt(new CairnError('canceled', 'canceled', { cause: signal?.reason }));
  sink.onInterrupt((reason) => pieces.interrupt(reason));
  signal?.addEventListener('abort', cancel);
  if (signal?.aborted) cancel();
  try {
    return await withResumedWriter(sink, budget, (writer) => takeAll(clock, sink, writer, pieces, isAtomic));
  } finally {
    signal?.removeEventListener('abort', cancel);
    pieces.abandon();
    await sink.close();
  }
}

/** Calls `use` with a writer that has taken the session's tail again, and so cuts as if it had never stopped. */
export async function withResumedWriter<T>(
  sink: SessionSink,
  budget: ByteBudget,
  use: (writer: ChunkWriter) => Promise<T>,
): Promise<T> {
  const { chunking, size, offset, tail } = sink.row;
  const tailBytes = tail?.size ?? 0;
  const writer = new ChunkWriter({ sink, chunking, budget, expectedBytes: tailBytes + size - offset });
  try {
    for (let position = 0; position < tailBytes;) {
      const piece = await sink.readTail(position);
      position += piece.length;
      await writer.take(piece);
    }
    return await use(writer);
  } finally {
    await writer.close();
  }
}

async function takeAll(
  clock: Clock,
  sink: PartSink,
  writer: ChunkWriter,
  pieces: Interruptible<FilePiece>,
  isAtomic: boolean,
): Promise<UploadInfo> {
  const save = () => writer.flush((last, tail) => sink.save(last, tail));
  const restBytes = sink.row.size - sink.row.offset;
  let [partBytes, savedBytes, savedAt] = [0, 0, clock.monotonic()];
  let renewedAt = savedAt - quietMilliseconds(sink.row, clock);
  const heartbeat = uploadHeartbeatFraction * fileLimits.uploadIdleMilliseconds;
  for (;;) {
    const piece = await pieces.next().catch(async (error: unknown) => {
      if (!isAtomic && partBytes > savedBytes) await save();
      throw error;
    });
    // At the end of the file, a tail would only be staged for the completion to hash it again.
    if (piece === undefined) return partBytes === restBytes ? sink.save(await writer.finish(), undefined) : save();
    sink.moved();
    partBytes += sizeOfPiece(piece);
    refuseLongPart(sink.row, partBytes);
    await writer.add(piece);
    const interval = partBytes - savedBytes >= uploadSaveBytes ? uploadSaveMilliseconds : heartbeat;
    if (!isAtomic && clock.monotonic() - savedAt >= interval) {
      await save();
      [savedBytes, savedAt, renewedAt] = [partBytes, clock.monotonic(), clock.monotonic()];
    } else if (clock.monotonic() - renewedAt >= heartbeat) {
      await sink.renew();
      renewedAt = clock.monotonic();
    }
  }
}

function refuseLongPart({ uploadId, size, offset, partBytesMax = Infinity }: UploadRow, partBytes: number): void {
  if (partBytes > partBytesMax) {
    throw new CairnError('invalid_argument', `each part of this upload must be at most ${partBytesMax} bytes`, {
      subject: { kind: 'parameter', id: 'chunk_size' },
    });
  }
  if (offset + partBytes > size) {
    throw new CairnError('invalid_argument', `received more than the upload's declared size of ${size} bytes`, {
      subject: { kind: 'upload', id: uploadId },
    });
  }
}
