// Transfers the content of one batch of blobs: as their stored frames, or else as plain bytes. A blob whose frames cannot
// be read or are refused is tried again plain, since another replica or a newer form may serve it.

import type { Digest } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { storeLimits } from '../../base/limits/store.js';
import type { Collectable, NamedBlob } from '../../base/store/blob-store.js';
import { type CopySource, type Loss, lossIn, readBatch } from './copy-source.js';
import { type CopyTarget, type FramedBlob, storeAll } from './copy-target.js';
import type { BlobPiece } from './stored-forms.js';

export interface TransferDeps {
  readonly from: CopySource;
  readonly to: CopyTarget;
  readonly collectable: Collectable | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Called for each blob that the target lacks and the source cannot supply. */
  readonly onLost: (blob: Digest, loss: Loss) => void;
}

/** The blobs that were not copied. */
type Losses = Map<Digest, Loss>;

/** `earlier` has the errors of failed attempts: once a server has detected damage, it may report the blob as missing. */
export async function copyPlain(deps: TransferDeps, batch: readonly Digest[], earlier?: Losses): Promise<void> {
  const [first] = batch;
  if (first === undefined) return;
  const isStreamed = batch.length === 1 && first.size > storeLimits.packedBlobBytesMax;
  const lost = await (isStreamed ? copyStream(deps, first, () => deps.from.read(first)) : copyBytes(deps, batch));
  for (const [digest, loss] of lost) deps.onLost(digest, loss ?? earlier?.get(digest));
}

/** Requires `from.forms` and `to.writeFramed`. */
export async function copyCompressed(deps: TransferDeps, batch: readonly Digest[]): Promise<void> {
  const first = batch[0]!;
  const isStreamed = first.size > clientLimits.batchReadBytesMax;
  const copying = isStreamed ? copyStream(deps, first, () => framesOf(deps, first), true) : copyFramed(deps, batch);
  const left = await copying.catch((error: unknown): Losses => {
    if (errorCode(error) !== 'digest_mismatch') throw error;
    return new Map(batch.map((digest) => [digest, undefined]));
  });
  await copyPlain(deps, [...left.keys()], left);
}

async function copyBytes({ from, to, collectable }: TransferDeps, batch: readonly Digest[]): Promise<Losses> {
  const lost: Losses = new Map();
  const blobs: NamedBlob[] = [];
  for (const [index, read] of (await readBatch(from, batch)).entries()) {
    const digest = batch[index]!;
    if (read instanceof Uint8Array) blobs.push({ digest, bytes: read });
    else lost.set(digest, read);
  }
  if (blobs.length > 0) await storeAll(to, blobs, collectable);
  return lost;
}

async function copyFramed({ from, to, collectable }: TransferDeps, batch: readonly Digest[]): Promise<Losses> {
  const lost: Losses = new Map();
  const blobs = new Map<Digest, FramedBlob>();
  const pieces = batch.flatMap((digest) => [...piecesOf(digest)]);
  for (const [index, read] of (await from.forms!.readFrames(pieces)).entries()) {
    const { digest } = pieces[index]!;
    if (read === undefined || read instanceof CairnError) lost.set(digest, lost.get(digest) ?? read);
    else blobs.set(digest, { digest, frames: [...(blobs.get(digest)?.frames ?? []), ...read] });
  }
  const whole = [...blobs.values()].filter(({ digest }) => !lost.has(digest));
  if (whole.length > 0) await to.writeFramed!(whole, collectable);
  return lost;
}

async function copyStream(
  { to, collectable, signal }: TransferDeps,
  digest: Digest,
  read: () => AsyncIterable<Uint8Array>,
  isFrames?: true,
): Promise<Losses> {
  let failed: { readonly error: unknown } | undefined;
  async function* watched() {
    try {
      yield* read();
    } catch (error) {
      failed = { error };
      throw error;
    }
  }
  try {
    await to.write(watched(), { expect: digest, collectable, isFrames, signal });
    return new Map();
  } catch (error) {
    // Only a read error means that the blob is lost. An error of the target fails the copy.
    if (failed === undefined) throw error;
    return new Map([[digest, lossIn(failed.error)]]);
  }
}

async function* framesOf({ from }: TransferDeps, digest: Digest): AsyncGenerator<Uint8Array> {
  for (const piece of piecesOf(digest)) {
    const [read = new CairnError('not_found', 'the blob is no longer compressed')] = await from.forms!.readFrames([
      piece,
    ]);
    if (read instanceof CairnError) throw read;
    yield* read;
  }
}

function* piecesOf(digest: Digest): Generator<BlobPiece> {
  for (let start = 0; start < digest.size; start += storeLimits.readBytesMax) yield { digest, start };
}
