// The clients of a simulation with chunk sharing. They write, splice, edit, read and delete a few blobs that share their chunks,
// while those blobs are converted and expanded. Invariants: an acknowledged blob reads back until it is deleted, a
// deleted one stays deleted, and a handle that is open stays readable.

import { hash } from 'node:crypto';
import { ByteBudget } from '../../src/base/async/byte-budget.js';
import { type Clock, sleep } from '../../src/base/clock.js';
import { type BlobHash, hashHex } from '../../src/base/digest.js';
import type { BlobStore } from '../../src/base/store/blob-store.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import type { Savings } from '../../src/savings/savings.js';
import { BasePiece, ChunkPiece } from '../../src/savings/stored-piece.js';
import { writeEdited } from '../../src/savings/write-edited.js';
import type { LocalStore } from '../../src/store/cas/local-store.js';
import { type RetainingStore, referrerOf } from '../../src/store/gc/retaining-store.js';
import { compressibleBytes, readBlob } from '../support/content/converted-blobs.js';
import { streamOf } from '../support/servers/file-service.js';
import { type SplicedBlob, spliced } from '../support/servers/saving-server.js';
import { type SeededRandom, seededRandom } from '../support/simulation/random.js';

/** Each is short enough to be the only chunk of a file. */
export const parts = Array.from({ length: 9 }, (_, seed) => {
  const random = seededRandom(seed);
  return seed % 3 === 0 ? random.bytes(32_768) : compressibleBytes(random, 32_768);
});

/** The first two chunks of a splice must exceed a small blob. */
const heads = [1, 2, 3].map((seed) => compressibleBytes(seededRandom(100 + seed), 33_000));

/** A blob that is large enough for the server to cut it. */
export const editedBase = spliced(Array.from({ length: 17 }, (_, at) => parts[at % 8]!));
/** For each part of the edit, the part of the base that it copies. The edit inserts one, and leaves one out. */
const copiedParts = [0, 1, 2, undefined, 3, 4, 5, 6, 7, 8, 9, 11, 12, 13, 14, 15, 16];
export const firstEdit = spliced(copiedParts.map((at) => (at === undefined ? parts[8]! : editedBase.parts[at]!)));

export interface SharingNode {
  /** Takes edited blobs, if `store` does not. */
  readonly stack?: BlobStore;
  readonly store: RetainingStore;
  readonly local: LocalStore;
  readonly savings: Savings;
}

export interface SharingWorld {
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
  /** For how long an acknowledged blob must stay. */
  readonly keepMilliseconds: number;
  /** False in a cluster, where a handle does not protect a blob on other nodes. */
  readonly readsAfterDelete: boolean;
  /** False if a deleted blob may return for reasons of its own. */
  readonly deletesAreFinal: boolean;
  /** Whether half of the blobs are `editedBase` and `firstEdit`, whose edits convert that base. */
  readonly hasFirstEdits?: boolean;
}

interface TrackedBlob extends SplicedBlob {
  state: 'present' | 'absent' | 'unknown';
  keptUntil: number;
  /** One client at a time writes, deletes or checks a blob. Conversions and slow readers are not restricted. */
  isBusy: boolean;
}

export class SharingClients {
  readonly blobs: readonly TrackedBlob[];
  /** The forms in which clients have read blobs. */
  readonly forms = new Set<string | undefined>();

  constructor(
    private readonly world: SharingWorld,
    private readonly random: SeededRandom,
  ) {
    const distinct = new Map<string, TrackedBlob>();
    const track = (blob: SplicedBlob) =>
      distinct.set(hashHex(blob.digest.hash), { ...blob, state: 'absent', keptUntil: 0, isBusy: false });
    for (const blob of world.hasFirstEdits ? [editedBase, firstEdit] : []) track(blob);
    while (distinct.size < (world.hasFirstEdits ? 4 : 6)) {
      const rest = Array.from({ length: random.between(1, 2) }, () => random.pick(parts));
      track(spliced([random.pick(heads), ...rest]));
    }
    this.blobs = [...distinct.values()];
  }

  /** One random operation. `isAlive` returns whether a response of the node would still reach its client. */
  async step(node: SharingNode, isAlive = () => true): Promise<void> {
    const { store, local, savings } = node;
    if (this.world.hasFirstEdits && (await hasChunksOfEdit(node))) this.forms.add('converted base');
    const blob = this.random.pick(this.blobs);
    const { bytes, digest, lengths } = blob;
    const change = (state: 'present' | 'absent', work: () => Promise<unknown>, changed = blob) =>
      this.#alone(changed, async () => {
        const keptUntil = this.world.clock.monotonic() + this.world.keepMilliseconds;
        if (changed.state !== state) changed.state = 'unknown';
        await work();
        if (isAlive()) Object.assign(changed, { state, keptUntil });
      });
    const write = () => change('present', () => store.write(bytes, { expect: digest }));
    const splice = () => change('present', () => savings.splice(streamOf(blob.parts), lengths, { expect: digest }));
    // The base gets the chunks of its edit in no other way than by its conversion.
    const edit = bytes === editedBase.bytes ? write : () => change('present', () => this.#edit(node, blob));
    const remove = () => change('absent', () => store.delete([digest.hash]));
    const check = () => this.#alone(blob, () => this.#check(node, blob));
    const editBase = async () => {
      const [base] = this.blobs;
      await change('present', () => store.write(base!.bytes), base);
      await change('absent', () => store.delete([digest.hash]));
      await change('present', () => writeFirstEdit(node));
    };
    if (bytes === firstEdit.bytes && this.random.chance(0.5)) return editBase();
    const share = () => savings.shareBlob(digest.hash, { lengths });
    const expand = async () => {
      await local.paths.keep(digest.hash);
      await local.paths.forget(digest.hash);
    };
    await this.random.pick<() => Promise<unknown>>([
      ...[write, write, splice, splice, edit, edit, remove, remove, remove, remove, check, check, share, share, share],
      () => this.#readSlowly(node, blob),
      expand,
      () => savings.runStep(this.random.pick(['check-claims', 'release-claims', 'compress'] as const), {}),
    ])();
  }

  /** As a delta does, it holds and reuses the chunks that are stored. */
  async #edit(node: SharingNode, blob: TrackedBlob): Promise<unknown> {
    const [{ store }, { parts }] = [node, blob];
    const chunks = parts.map((part) => ({ digest: digestBlob(part), sha256: hash('sha256', part, 'buffer') }));
    const hashes = chunks.map((chunk) => chunk.digest.hash);
    const held = [...hashes];
    const endHold = store.hold(referrerOf(held));
    try {
      const stored = await store.stat(hashes, { intent: 'hold' });
      held.splice(0, held.length, ...hashes.filter((_, at) => stored[at]));
      const pieces = parts.map((part, at) => (stored[at] ? new ChunkPiece(part, chunks[at]!) : part));
      return await writeEdit(node, blob, pieces, { chunkBytes: 33_000 });
    } finally {
      endHold();
    }
  }

  async #alone(blob: TrackedBlob, work: () => Promise<void>): Promise<void> {
    if (blob.isBusy) return;
    blob.isBusy = true;
    await work().finally(() => {
      blob.isBusy = false;
    });
  }

  async #check({ store, local }: SharingNode, { digest, bytes, state, keptUntil }: TrackedBlob): Promise<void> {
    const { clock, deletesAreFinal } = this.world;
    const hex = hashHex(digest.hash);
    this.forms.add(local.encodings.findStored(digest.hash)?.encoding);
    const read = await readBlob(store, digest.hash);
    if (read === undefined && state === 'present' && clock.monotonic() < keptUntil) throw new Error(`${hex} is gone`);
    if (read !== undefined && state === 'absent' && deletesAreFinal) throw new Error(`${hex} is back`);
    if (read !== undefined && Buffer.compare(read, bytes) !== 0) throw new Error(`${hex} has other bytes`);
  }

  async #readSlowly({ store }: SharingNode, { digest, bytes }: TrackedBlob): Promise<void> {
    const handle = this.world.readsAfterDelete ? await store.open(digest.hash) : undefined;
    if (handle === undefined) return;
    await sleep(this.world.clock, this.random.between(0, 4000));
    const read = await handle.read({ start: 0, end: digest.size }).finally(() => handle.close());
    if (Buffer.compare(read, bytes) !== 0) throw new Error(`${hashHex(digest.hash)} has other bytes`);
  }

  async checkAll(node: SharingNode): Promise<void> {
    for (const blob of this.blobs) await this.#check(node, blob);
  }
}

/** Writes `firstEdit` as a delta against `editedBase` does, which need not exist. */
export function writeFirstEdit(node: SharingNode): Promise<unknown> {
  const chunkBytes = parts[0]!.length;
  const pieces = copiedParts.map((at, index) =>
    at === undefined ? firstEdit.parts[index]! : new BasePiece(firstEdit.parts[index]!, at * chunkBytes),
  );
  return writeEdit(node, firstEdit, pieces, { chunkBytes, wholeBase: editedBase.digest.hash });
}

async function writeEdit(
  { store, stack = store, savings }: SharingNode,
  { digest, bytes }: SplicedBlob,
  pieces: readonly Uint8Array[],
  { chunkBytes, wholeBase }: { readonly chunkBytes: number; readonly wholeBase?: BlobHash },
): Promise<unknown> {
  const sink = await savings.edits.beginBlob({ digest, wholeBase, sharedBytes: digest.size });
  if (sink === undefined) return store.write(bytes, { expect: digest });
  const deps = { sink, chunking: { kind: 'fixed', chunkBytes }, budget: new ByteBudget(2 ** 24) } as const;
  const write = (source: AsyncIterable<Uint8Array>) => writeEdited(deps, source, { expect: digest, signal: undefined });
  return stack
    .write(streamOf(pieces), { expect: digest, asChunks: { newBytes: 0, write } })
    .finally(() => sink.close());
}

/** Whether `editedBase` is stored in the chunks of its edit. The server itself would cut far fewer. */
export async function hasChunksOfEdit({ local }: Pick<SharingNode, 'local'>): Promise<boolean> {
  return (await local.encodings.manifestOf(editedBase.digest.hash))?.chunkCount === editedBase.parts.length;
}
