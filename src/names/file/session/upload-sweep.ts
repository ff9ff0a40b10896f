// Deletes expired upload sessions, expired records of completed ones, and orphaned parts and staging files.

import { agreedTime, type Clock } from '../../../base/clock.js';
import type { BlobStore } from '../../../base/store/blob-store.js';
import type { StagingArea } from '../../../base/store/staging.js';
import { absent, prefixRange } from '../../../meta/keys.js';
import type { KvStore, Operation } from '../../../meta/kv.js';
import { rowsIn } from '../../../meta/within-ranges.js';
import type { Retention } from '../../../store/gc/retaining-store.js';
import type { Referrer } from '../../../store/gc/root.js';
import { manifestsReferrer, savedUploadReferrer } from '../file-roots.js';
import { decodeDoneRow, decodeUploadRow, type UploadRow, uploadIdIn, uploadKeys } from '../upload-rows.js';
import { readParts } from './numbered-parts.js';
import { copyOf, expiryOf } from './upload-quota.js';
import { type HeldUpload, isUploadId, putUpload, uploadUnchanged } from './upload-writer.js';

export interface DropDeps {
  readonly store: Pick<BlobStore, 'open'>;
  readonly retention: Pick<Retention, 'release'>;
  readonly kv: KvStore;
  readonly staging: StagingArea;
}

export interface SweepDeps extends DropDeps {
  readonly clock: Clock;
  /** No session expires before this time. */
  readonly expiresFrom: number;
  /** Runs `work` unless a request currently holds the session. */
  readonly unlessHeld: (uploadId: string, work: () => Promise<unknown>) => Promise<void>;
}

export function deletesOf(row: UploadRow): readonly Operation[] {
  const { uploadId } = row;
  return [
    { kind: 'delete', range: { start: uploadKeys.entry(row) } },
    { kind: 'delete', range: { start: uploadKeys.session(uploadId) } },
    {
      kind: 'delete',
      range:
        row.partsCount === undefined ? { start: uploadKeys.chunks(uploadId) } : prefixRange(uploadKeys.parts(uploadId)),
    },
  ];
}

/** What the session references now, for `releaseUpload`. */
export async function referrerOfUpload(
  { kv, store }: Pick<DropDeps, 'kv' | 'store'>,
  { uploadId, partsCount }: UploadRow,
): Promise<Referrer | undefined> {
  if (partsCount !== undefined) {
    const roots = (await readParts(kv, uploadId)).map(({ manifest }) => manifest.root);
    return manifestsReferrer(store, roots);
  }
  const saved = await kv.get(uploadKeys.chunks(uploadId));
  return saved && savedUploadReferrer(store, saved.value);
}

/** Deletes a session. Returns false instead if it was changed since it was read. */
export async function dropUpload(deps: DropDeps, held: HeldUpload): Promise<boolean> {
  const saved = await referrerOfUpload(deps, held.row);
  const { succeeded } = await deps.kv.txn({ compares: [uploadUnchanged(held)], success: deletesOf(held.row) });
  if (succeeded) await releaseUpload(deps, held.row, saved);
  return succeeded;
}

/** Like `dropUpload`, but keeps the session, at offset 0. A superseded one stays so. */
export async function rewindUpload(deps: DropDeps, held: HeldUpload): Promise<boolean> {
  const { row } = held;
  const [key, copy] = [uploadKeys.chunks(row.uploadId), copyOf(row)];
  const saved = await referrerOfUpload(deps, row);
  const rewound = putUpload({ ...row, offset: 0, tail: undefined, copy: copy && { ...copy, offset: 0 } });
  const { succeeded } = await deps.kv.txn({
    compares: [uploadUnchanged(held)],
    success: [rewound, { kind: 'delete', range: { start: key } }],
  });
  if (succeeded) await releaseUpload(deps, row, saved);
  return succeeded;
}

/** Frees the bytes of a deleted or rewound session. */
export async function releaseUpload(
  { retention, staging }: DropDeps,
  { tail }: UploadRow,
  saved: Referrer | undefined,
): Promise<void> {
  if (saved !== undefined) retention.release(saved);
  if (tail !== undefined) await staging.remove(tail.name);
}

async function dropExpired(deps: SweepDeps): Promise<void> {
  const { kv, clock, expiresFrom, unlessHeld } = deps;
  const now = agreedTime(clock).earliest;
  if (now < expiresFrom) return;
  for await (const { value, revision } of rowsIn(kv, prefixRange(uploadKeys.sessions()))) {
    const row = decodeUploadRow(value);
    if (expiryOf(row) <= now) await unlessHeld(row.uploadId, () => dropUpload(deps, { row, revision }));
  }
  for await (const { key, value } of rowsIn(kv, prefixRange(uploadKeys.allDone()))) {
    if (decodeDoneRow(value).expiresAt <= now) await kv.txn({ success: [{ kind: 'delete', range: { start: key } }] });
  }
}

/** Release 0.10.0 deletes a session without its parts, and then their blobs. Such rows would pause GC. */
async function dropOrphanedParts(kv: KvStore): Promise<void> {
  for (let left = prefixRange(uploadKeys.allParts()); ;) {
    const [first] = (await kv.range(left, { limit: 1 })).items;
    if (first === undefined) return;
    const uploadId = uploadIdIn(first.key);
    const [session, range] = [uploadKeys.session(uploadId), prefixRange(uploadKeys.parts(uploadId))];
    if ((await kv.get(session)) === undefined)
      await kv.txn({ compares: [absent(session)], success: [{ kind: 'delete', range }] });
    left = { ...left, start: range.end! };
  }
}

/** Returns the number of staging files that it has left because a request holds their deleted session. */
export async function sweepUploads(deps: SweepDeps): Promise<number> {
  const { kv, staging, unlessHeld } = deps;
  await dropExpired(deps);
  await dropOrphanedParts(kv);
  let heldCount = 0;
  for (const name of await staging.names()) {
    const uploadId = name.split('.')[0]!;
    if (!isUploadId(uploadId)) continue;
    const isNamed = async () => {
      const item = await kv.get(uploadKeys.session(uploadId));
      return item !== undefined && decodeUploadRow(item.value).tail?.name === name;
    };
    if (await isNamed()) continue;
    let isHeld = true;
    await unlessHeld(uploadId, async () => {
      isHeld = false;
      if (!(await isNamed())) await staging.remove(name);
    });
    if (isHeld && (await kv.get(uploadKeys.session(uploadId))) === undefined) heldCount++;
  }
  return heldCount;
}
