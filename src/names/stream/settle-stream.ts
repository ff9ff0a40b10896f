// What is left to do when a stream is over: its bytes become one blob, which takes the place of all pieces. And when it was removed:
// the pieces go. Every step can be done again, by any node, until the tail is gone.

import type { BlobHash } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { DiskSpace } from '../../base/node/disk-space.js';
import { prefixRange, unchanged } from '../../meta/keys.js';
import type { KvStore } from '../../meta/kv.js';
import { NewBlobs, type NewBlobsDeps } from '../../store/gc/new-blobs.js';
import { piecesNeed } from './append-records.js';
import type { StreamCatalog } from './stream-catalog.js';
import {
  decodePiece,
  decodeStream,
  encodePiece,
  encodeStream,
  type StreamPiece,
  type StreamRow,
  type StreamTail,
  streamKeys,
} from './stream-rows.js';
import { type KnownTail, tailUnchanged } from './stream-tails.js';

/** A stream that becomes a blob takes at most this part of the free space, since others write, too. */
const settledRoomPartMax = 0.75;

export interface SettleDeps extends NewBlobsDeps {
  readonly kv: KvStore;
  readonly catalog: Pick<StreamCatalog, 'readTail'>;
  /** All bytes of a stream that is over. */
  bytesOf(stream: Pick<StreamRow, 'key' | 'id'>, signal: AbortSignal): AsyncIterable<Uint8Array>;
  /** Of the disk that blobs are first written to. */
  diskSpace(): Promise<DiskSpace>;
}

export async function settleStream(deps: SettleDeps, id: string, signal: AbortSignal): Promise<void> {
  const { kv, catalog } = deps;
  for (;;) {
    const known = await catalog.readTail(id);
    if (known === undefined || known.tail.state === 'live') return;
    const isDone =
      known.tail.state === 'over' ? await joinPieces(deps, known, signal) : await changePieces(deps, known, undefined);
    if (!isDone) continue;
    const success = [{ kind: 'delete', range: { start: streamKeys.tail(id) } } as const];
    if ((await kv.txn({ compares: [tailUnchanged(known)], success })).succeeded) return;
  }
}

/** False if the stream has been removed meanwhile. */
async function joinPieces(deps: SettleDeps, known: KnownTail, signal: AbortSignal): Promise<boolean> {
  const { kv, catalog, retention, bytesOf } = deps;
  const { tail } = known;
  const item = await kv.get(streamKeys.stream(tail.key));
  const row = item && decodeStream(item.value);
  if (row?.id !== tail.id) return false;
  if (row.blob !== undefined) return changePieces(deps, known, row.blob);
  await refuseWithoutRoom(deps, tail);
  const stored = new NewBlobs(deps);
  try {
    const { hash } = await stored.write(bytesOf(tail, signal), { signal });
    const { succeeded } = await retention.commitRoot(
      () => stored.refuseDeleted(),
      (writer) =>
        writer.txn({
          compares: [unchanged(streamKeys.stream(tail.key), item)],
          success: [{ kind: 'put', key: streamKeys.stream(tail.key), value: encodeStream({ ...row, blob: hash }) }],
        }),
    );
    return succeeded && (await changePieces(deps, known, hash));
  } catch (error) {
    if (errorCode(error) === 'not_found' && (await catalog.readTail(tail.id))?.tail.state !== 'over') return false;
    throw error;
  } finally {
    stored.release();
  }
}

/** Finds out before the disk is full. The pieces stay, and can be read. */
async function refuseWithoutRoom({ diskSpace }: SettleDeps, { key, end }: StreamTail): Promise<void> {
  const name = JSON.stringify(key);
  if (end > limits.blobBytesMax) {
    throw new CairnError('too_large', `the stream ${name} stays in pieces: it has ${end} bytes, more than any blob`);
  }
  const { totalBytes, freeBytes } = await diskSpace();
  if (totalBytes === 0 || end <= settledRoomPartMax * freeBytes) return;
  const message = `the stream ${name} stays in pieces: the disk has no room for its ${end} bytes once more`;
  throw new CairnError('no_space', message);
}

/** Has the pieces be parts of a blob, or removes them. False if the tail has changed meanwhile. */
async function changePieces(
  { kv, retention }: SettleDeps,
  known: KnownTail,
  whole: BlobHash | undefined,
): Promise<boolean> {
  let after: Uint8Array | undefined;
  for (let more = true; more; ) {
    // Each row becomes longer by its place in the blob, and a full page still fits into one transaction.
    const page = await kv.range(prefixRange(streamKeys.pieces(known.tail.id)), { after, limit: 100 });
    if (page.items.length === 0) break;
    const pieces: StreamPiece[] = page.items.map(({ key, value }) => decodePiece(key, value));
    const { succeeded } = await kv.txn({
      compares: [tailUnchanged(known)],
      success: page.items.map(({ key }, at) =>
        whole === undefined
          ? { kind: 'delete', range: { start: key } }
          : { kind: 'put', key, value: encodePiece({ ...pieces[at]!, blob: whole, blobStart: 0 }) },
      ),
    });
    if (!succeeded) return false;
    retention.release(piecesNeed(pieces));
    after = page.items.at(-1)!.key;
    more = page.more;
  }
  return true;
}
