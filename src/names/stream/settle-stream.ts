// Settles a stream: merges the pieces of an ended stream into one blob, or deletes the pieces of a removed one. Every
// step is idempotent, and any node can retry until the tail is deleted.

import type { BlobHash } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import type { DiskSpace } from '../../base/node/disk-space.js';
import { prefixRange, unchanged } from '../../meta/keys.js';
import type { KvStore } from '../../meta/kv.js';
import { NewBlobs, type NewBlobsDeps } from '../../store/gc/new-blobs.js';
import { piecesReferrer } from './append-records.js';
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

/** The fraction of the free space that settling may use. The rest is left for other writers. */
const freeSpaceFractionMax = 0.75;

export interface SettleDeps extends NewBlobsDeps {
  readonly kv: KvStore;
  readonly catalog: Pick<StreamCatalog, 'readTail'>;
  /** Reads all bytes of an ended stream. */
  bytesOf(stream: Pick<StreamRow, 'key' | 'id'>, signal: AbortSignal): AsyncIterable<Uint8Array>;
  /** The space on the disk to which blobs are first written. */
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

/** Returns false if the stream was removed or changed concurrently. */
async function joinPieces(deps: SettleDeps, known: KnownTail, signal: AbortSignal): Promise<boolean> {
  const { kv, catalog, retention, bytesOf } = deps;
  const { tail } = known;
  const item = await kv.get(streamKeys.stream(tail.key));
  const row = item && decodeStream(item.value);
  if (row?.id !== tail.id) return false;
  if (row.blob !== undefined) return changePieces(deps, known, row.blob);
  await checkFreeSpace(deps, tail);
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

/** Fails early instead of filling the disk. The pieces remain readable. */
async function checkFreeSpace({ diskSpace }: SettleDeps, { key, end }: StreamTail): Promise<void> {
  const name = JSON.stringify(key);
  if (end > protocolLimits.blobBytesMax) {
    throw new CairnError(
      'too_large',
      `cannot merge stream ${name} into one blob: ${end} bytes exceed the maximum blob size`,
    );
  }
  const { totalBytes, freeBytes } = await diskSpace();
  if (totalBytes === 0 || end <= freeSpaceFractionMax * freeBytes) return;
  const message = `cannot merge stream ${name} into one blob: not enough free space for a copy of its ${end} bytes`;
  throw new CairnError('no_space', message);
}

/** Points the pieces into the blob `whole`, or deletes them if it is undefined. Returns false if the tail changed. */
async function changePieces(
  { kv, retention }: SettleDeps,
  known: KnownTail,
  whole: BlobHash | undefined,
): Promise<boolean> {
  let after: Uint8Array | undefined;
  for (let more = true; more;) {
    // Each row grows by its offset in the blob. A page of this size still fits into one transaction.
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
    retention.release(piecesReferrer(pieces));
    after = page.items.at(-1)!.key;
    more = page.more;
  }
  return true;
}
