// The parts of a session whose size is not known at its start, as in S3's multipart upload. They arrive in parallel, in any order
// and through any node. Each is cut alone, and has a manifest and a row. The transaction that writes this row also adds the
// part's size to the session, so the session's quota, expiry and deletion cover its parts.

import { hash } from 'node:crypto';
import type { ByteBudget } from '../../../base/async/byte-budget.js';
import { NameLocks } from '../../../base/async/name-locks.js';
import { agreedTime } from '../../../base/clock.js';
import { formatHash } from '../../../base/digest.js';
import { CairnError, rethrowWithoutDigests } from '../../../base/errors.js';
import { fileLimits } from '../../../base/limits/file.js';
import { type QuotaReservation, rowCost } from '../../../base/names/namespace.js';
import type { BlobStore } from '../../../base/store/blob-store.js';
import { gib } from '../../../base/units.js';
import type { Chunking } from '../../../format/chunk/chunking.js';
import { ManifestBuilder } from '../../../format/chunk/manifest-builder.js';
import { untilCommitted } from '../../../meta/commit-retry.js';
import { prefixRange } from '../../../meta/keys.js';
import type { KvStore } from '../../../meta/kv.js';
import { readRows } from '../../../meta/within-ranges.js';
import type { RootWriter } from '../../../store/gc/deletion-epoch.js';
import { type ChunkBatch, type ChunkSink, StoringSink } from '../chunk-sink.js';
import { type ChunkSpill, StoreSpill } from '../chunk-spill.js';
import { ChunkWriter, type FilePiece } from '../chunk-writer.js';
import { builderReferrer, manifestsReferrer } from '../file-roots.js';
import { withMinReplicas } from '../min-replicas-store.js';
import { hasAllChunks, refuseMissingChunks } from '../missing-chunks.js';
import type { NamedFilesDeps } from '../named-files.js';
import { decodePartRow, encodePartRow, type PartRow, type UploadRow, uploadKeys } from '../upload-rows.js';
import {
  changedByAnother,
  type HeldUpload,
  noSuchUpload,
  putUpload,
  readUpload,
  uploadUnchanged,
} from './upload-writer.js';

/** Amazon's limit. With it, a file stays below the limit of a manifest. */
const partBytesMax = 5 * gib;

export interface NewPart extends Pick<PartRow, 'number' | 'size'> {
  readonly uploadId: string;
  /** The name that the caller may write. The session of another name counts as missing. */
  readonly name: string;
}

/** What is known of a part only at its end. */
export type PartDetails = Pick<PartRow, 'skip' | 'checksums'>;

export interface PartsPage {
  readonly upload: UploadRow;
  readonly parts: readonly PartRow[];
  readonly more: boolean;
}

export interface NumberedPartSink extends ChunkSink {
  readonly chunking: Chunking;
  /** Makes the part durable, in place of an earlier one with its number. Returns its tag. */
  commit(last: ChunkBatch, details: PartDetails): Promise<string>;
}

/** Streams a part into its sink, in any thread. A source that fails leaves no part. Closes the sink. */
export async function receiveNumberedPart(
  budget: ByteBudget,
  sink: NumberedPartSink,
  part: { readonly size: number; readonly pieces: AsyncIterable<FilePiece>; details(): PartDetails },
): Promise<string> {
  const writer = new ChunkWriter({ sink, chunking: sink.chunking, budget, expectedBytes: part.size });
  try {
    for await (const piece of part.pieces) await writer.add(piece);
    return await sink.commit(await writer.finish(), part.details());
  } finally {
    await writer.close();
    await sink.close();
  }
}

/** In hex. Parts with equal tags have equal content. A tag gives no access to that content, as a digest would. */
export function tagOfPart({ manifest, skip = 0, size }: PartRow): string {
  return hash('sha256', `${formatHash(manifest.root)} ${skip} ${size}`);
}

/** Sorted by number. */
export async function readParts(kv: KvStore, uploadId: string): Promise<PartRow[]> {
  return (await readRows(kv, prefixRange(uploadKeys.parts(uploadId)))).map(({ value }) => decodePartRow(value));
}

/** Throws `invalid_argument` for the first part that lacks a chunk. Its writer can send it again. */
export async function refuseLostParts(store: BlobStore, parts: readonly PartRow[]): Promise<void> {
  for (const { number, manifest } of parts) {
    if (!(await hasAllChunks(store, manifest.root)))
      throw new CairnError('invalid_argument', `the server has lost data of part ${number}: upload that part again`);
  }
}

/** Throws `not_found` unless the session has this name, and takes numbered parts. */
export async function readUploadInParts(kv: KvStore, uploadId: string, name: string): Promise<HeldUpload> {
  const held = await readUpload(kv, uploadId);
  if (held.row.partsCount === undefined || held.row.name !== name) throw noSuchUpload(uploadId);
  return held;
}

export class NumberedParts {
  /** Keeps the parts of one session in this process from forcing each other to retry. */
  readonly #sessions = new NameLocks();

  constructor(private readonly deps: NamedFilesDeps) {}

  /** Throws `not_found`, and `no_space` if the part would exceed a quota. The caller must close the result. */
  async begin(part: NewPart): Promise<NumberedPartSink> {
    const { store, rules, refuseWrites } = this.deps;
    refuseWrites();
    if (part.size > partBytesMax) throw new CairnError('too_large', `a part must have at most ${partBytesMax} bytes`);
    const { held, replaced } = await this.#read(part);
    const { size, partsCount, chunking, copiesMin } = held.row;
    rules.checkSize?.(size - (replaced?.size ?? 0) + part.size);
    const reservation = rules.reserve(part.name);
    // The quota already counts the part that a retry repeats.
    const countedBytes = reservation ? costOf(replaced) : 0;
    // It also counts one row for a session without parts. Only one part may take that over.
    const emptyBytes = partsCount === 0 && part.number === 1 ? rowCost(0) : 0;
    await reservation?.growTo(Math.max(0, rowCost(part.size) - countedBytes - emptyBytes));
    const put = (writer: RootWriter, row: PartRow) =>
      this.#sessions.hold(part.uploadId, () =>
        untilCommitted(this.deps, () => this.#put(writer, part, row, countedBytes)),
      );
    return new PendingPart(
      { ...this.deps, store: withMinReplicas(store, copiesMin), chunking, reservation, put },
      part,
    );
  }

  /** Up to `limit` parts with numbers above `after`. Throws `not_found`. */
  async page(uploadId: string, name: string, after: number, limit: number): Promise<PartsPage> {
    const { kv } = this.deps;
    const { row } = await readUploadInParts(kv, uploadId, name);
    const options = { after: uploadKeys.part(uploadId, Math.min(after, 99_999)), limit };
    const { items, more } = await kv.range(prefixRange(uploadKeys.parts(uploadId)), options);
    return { upload: row, parts: items.map(({ value }) => decodePartRow(value)), more };
  }

  async #read({ uploadId, name, number }: NewPart) {
    const { kv } = this.deps;
    // In this order, the comparison of the session's revision covers both rows.
    const held = await readUploadInParts(kv, uploadId, name);
    const item = await kv.get(uploadKeys.part(uploadId, number));
    return { held, replaced: item && decodePartRow(item.value) };
  }

  /** Undefined if another node has changed the session meanwhile. */
  async #put(writer: RootWriter, part: NewPart, row: PartRow, countedBytes: number): Promise<true | undefined> {
    const { store, retention, rules, clock } = this.deps;
    const { held, replaced } = await this.#read(part);
    if (costOf(replaced) < countedBytes) throw changedByAnother(part.uploadId);
    const size = held.row.size - (replaced?.size ?? 0) + row.size;
    rules.checkSize?.(size);
    const session = putUpload({
      ...held.row,
      size,
      partsCount: held.row.partsCount! + (replaced ? 0 : 1),
      expiresAt: agreedTime(clock).now + fileLimits.uploadLifetimeMilliseconds,
    });
    const { succeeded } = await writer.txn({
      compares: [uploadUnchanged(held)],
      success: [session, { kind: 'put', key: uploadKeys.part(part.uploadId, row.number), value: encodePartRow(row) }],
    });
    if (succeeded && replaced !== undefined) {
      retention.release(manifestsReferrer(store, [replaced.manifest.root]));
      rules.onFreed?.(part.name, costOf(replaced));
    }
    return succeeded || undefined;
  }
}

function costOf(part: PartRow | undefined): number {
  return part === undefined ? 0 : rowCost(part.size);
}

interface PendingPartDeps extends Pick<NamedFilesDeps, 'retention' | 'chunking'> {
  readonly store: BlobStore;
  readonly reservation: QuotaReservation | undefined;
  put(writer: RootWriter, row: PartRow): Promise<unknown>;
}

/** Until it is closed, it holds its chunks against GC, and its size counts in the name's quotas. */
class PendingPart extends StoringSink implements NumberedPartSink {
  readonly chunking: Chunking;
  readonly #deletedCount: number;
  readonly #endHold: () => void;
  #isCommitted = false;

  constructor(
    private readonly deps: PendingPartDeps,
    private readonly part: NewPart,
  ) {
    super(deps.store, new ManifestBuilder(deps.store), undefined, part.size);
    this.chunking = deps.chunking;
    this.#deletedCount = deps.retention.deletedCount;
    this.#endHold = deps.retention.hold(builderReferrer(this.store, this.builder));
  }

  async commit(last: ChunkBatch, { skip, checksums }: PartDetails): Promise<string> {
    const { retention, reservation, put } = this.deps;
    const row = { number: this.part.number, size: this.part.size, manifest: await this.finish(last), skip, checksums };
    const check = async () => {
      if (this.#deletedCount !== retention.deletedCount) await refuseMissingChunks(this.store, row.manifest);
    };
    const commit = () => retention.commitRoot(check, (writer) => put(writer, row)).catch(rethrowWithoutDigests);
    await (reservation?.commit(commit) ?? commit());
    this.#isCommitted = true;
    return tagOfPart(row);
  }

  override async close(): Promise<void> {
    await super.close();
    if (!this.#isCommitted) this.deps.retention.release(builderReferrer(this.store, this.builder));
    this.deps.reservation?.release();
    this.#endHold();
  }

  protected override async openSpill(): Promise<ChunkSpill> {
    return new StoreSpill(this.store);
  }
}
