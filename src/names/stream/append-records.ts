// Appends records to a stream in two steps: store them as a durable, replicated blob, then commit them with a
// compare-and-swap on the stream's tail. That gives the stream a total order, whichever nodes write to it.

import { concatBytes } from '../../base/bytes.js';
import type { Clock } from '../../base/clock.js';
import { errorCode } from '../../base/errors.js';
import { digestBlob } from '../../lib/blake3/hasher.js';
import { nextKey } from '../../meta/keys.js';
import type { Operation } from '../../meta/kv.js';
import { NewBlobs, type NewBlobsDeps } from '../../store/gc/new-blobs.js';
import type { Referrer } from '../../store/gc/root.js';
import { addedRate } from './bit-rate.js';
import { type Joined, joinRuns } from './piece-runs.js';
import { PieceSource, type StreamPieces } from './stream-pieces.js';
import { markOf, type RecordMark, type StreamRecord, totalLength } from './stream-record.js';
import { encodePiece, encodeTail, type StreamPiece, type StreamTail, streamKeys } from './stream-rows.js';
import { type KnownTail, tailUnchanged } from './stream-tails.js';

export interface AppendDeps extends NewBlobsDeps {
  readonly clock: Clock;
  readonly pieces: StreamPieces;
  readonly nodeId: string;
}

/** Records that are durable but not yet committed. */
export interface StoredRecords {
  /** The tail after these records are committed. */
  readonly tail: StreamTail;
  /** Commits the records if the previous tail is still at `revision`. Returns undefined on conflict. */
  commit(revision: number): Promise<KnownTail | undefined>;
  /** Call once the records are committed or abandoned. */
  release(): void;
}

/** Returns the new tail, or undefined if another writer changed it first and nothing was appended. */
export async function appendRecords(
  deps: AppendDeps,
  { tail, revision }: KnownTail,
  records: readonly StreamRecord[],
): Promise<KnownTail | undefined> {
  const stored = await storeRecords(deps, tail, records);
  try {
    return await stored.commit(revision);
  } finally {
    stored.release();
  }
}

/** Stores the records that follow `tail`. If that tail's commit is still in flight, pass it as `written`. */
export async function storeRecords(
  deps: AppendDeps,
  tail: StreamTail,
  records: readonly StreamRecord[],
  written?: Promise<unknown>,
): Promise<StoredRecords> {
  const { clock, pieces, nodeId, retention } = deps;
  const added = records.map(markOf);
  const end = tail.end + totalLength(added);
  const bytes = concatBytes(records.map((record) => record.bytes));
  const joined = joinRuns(tail.runs, tail.end, end, added.length);
  if (joined.start < tail.end) await written;
  const { start, runs, earlier } = await joinedWith(deps, tail, joined);
  const whole = concatBytes([...earlier.bytes, bytes]);
  const expect = digestBlob(whole);
  const piece = { start, end, marks: [...earlier.marks, ...added], blob: expect.hash, blobStart: start };
  const changedAt = Math.max(clock.now(), tail.changedAt);
  const metadata = rangeOfLatestMetadata(added, tail.end) ?? tail.metadata;
  const bitRate = addedRate(tail, changedAt, bytes.length);
  const next: StreamTail = { ...tail, end, runs, nodeId, changedAt, bitRate, ...(metadata && { metadata }) };

  const success: Operation[] = [
    { kind: 'put', key: streamKeys.tail(tail.id), value: encodeTail(next) },
    { kind: 'put', key: streamKeys.piece(tail.id, end), value: encodePiece(piece) },
  ];
  if (start < tail.end) {
    const range = { start: streamKeys.piece(tail.id, start + 1), end: nextKey(streamKeys.piece(tail.id, tail.end)) };
    success.push({ kind: 'delete', range });
  }
  const stored = new NewBlobs(deps);
  try {
    await stored.write(whole, { expect });
  } catch (error) {
    stored.release();
    throw error;
  }
  return {
    tail: next,
    async commit(before) {
      const compares = [tailUnchanged({ tail, revision: before })];
      const commitRoot = () =>
        retention.commitRoot(
          () => stored.refuseDeleted(),
          (writer) => writer.txn({ compares, success }),
        );
      // To a publisher, `conflict` means that it was replaced. A piece that seems deleted only needs another write.
      const { succeeded, revision } = await commitRoot().catch(async (error: unknown) => {
        if (errorCode(error) !== 'conflict') throw error;
        await stored.write(whole, { expect });
        return commitRoot();
      });
      if (!succeeded) return undefined;
      pieces.remember(tail.id, { ...piece, start: tail.end, marks: added }, bytes);
      if (earlier.replaced.length > 0) retention.release(piecesReferrer(earlier.replaced));
      return { tail: next, revision };
    },
    release: stored.release,
  };
}

interface Earlier {
  readonly bytes: readonly Uint8Array[];
  readonly marks: readonly RecordMark[];
  readonly replaced: readonly StreamPiece[];
}

/** Reads the earlier pieces that are to be merged with the new records. */
async function joinedWith(
  { pieces, store }: AppendDeps,
  { id, end }: StreamTail,
  { start, runs }: Joined,
): Promise<Joined & { readonly earlier: Earlier }> {
  const replaced: StreamPiece[] = [];
  const bytes: Uint8Array[] = [];
  const source = new PieceSource(pieces, store, id);
  try {
    if (start < end) replaced.push(...(await pieces.between(id, start, end)));
    for (const piece of replaced) bytes.push(await source.read(piece, piece.start, piece.end));
    return { start, runs, earlier: { bytes, marks: replaced.flatMap(({ marks }) => marks), replaced } };
  } catch (error) {
    if (errorCode(error) !== 'corrupt') throw error;
    // Skip the merge if a piece is unreadable, so that the append still succeeds.
    return { start: end, runs: [], earlier: { bytes: [], marks: [], replaced: [] } };
  } finally {
    await source.close();
  }
}

function rangeOfLatestMetadata(marks: readonly RecordMark[], start: number): StreamTail['metadata'] {
  let found: StreamTail['metadata'];
  let at = start;
  for (const { length, isMetadata } of marks) {
    if (isMetadata) found = { start: at, end: at + length };
    at += length;
  }
  return found;
}

export function piecesReferrer(pieces: readonly StreamPiece[]): Referrer {
  return {
    async mark(marks) {
      for (const { blob, start, end } of pieces) marks.add(blob, end - start);
      return true;
    },
  };
}
