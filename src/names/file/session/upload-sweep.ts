// Deletes expired upload sessions, expired records of completed ones, and orphaned staging files.

import { agreedTime, type Clock } from '../../../base/clock.js';
import type { BlobStore } from '../../../base/store/blob-store.js';
import type { StagingArea } from '../../../base/store/staging.js';
import { prefixRange } from '../../../meta/keys.js';
import type { KeyValue, KvStore, Operation } from '../../../meta/kv.js';
import { rowsIn } from '../../../meta/within-ranges.js';
import type { Retention } from '../../../store/gc/retaining-store.js';
import { savedUploadReferrer } from '../file-roots.js';
import { decodeDoneRow, decodeUploadRow, type UploadRow, uploadKeys } from '../upload-rows.js';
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
    { kind: 'delete', range: { start: uploadKeys.chunks(uploadId) } },
  ];
}

/** Deletes a session. Returns false instead if it was changed since it was read. */
export async function dropUpload(deps: DropDeps, held: HeldUpload): Promise<boolean> {
  const { uploadId } = held.row;
  const saved = await deps.kv.get(uploadKeys.chunks(uploadId));
  const { succeeded } = await deps.kv.txn({ compares: [uploadUnchanged(held)], success: deletesOf(held.row) });
  if (succeeded) await releaseUpload(deps, held.row, saved);
  return succeeded;
}

/** Like `dropUpload`, but keeps the session, at offset 0. A superseded one stays so. */
export async function rewindUpload(deps: DropDeps, held: HeldUpload): Promise<boolean> {
  const { row } = held;
  const [key, copy] = [uploadKeys.chunks(row.uploadId), copyOf(row)];
  const saved = await deps.kv.get(key);
  const rewound = putUpload({ ...row, offset: 0, tail: undefined, copy: copy && { ...copy, offset: 0 } });
  const { succeeded } = await deps.kv.txn({
    compares: [uploadUnchanged(held)],
    success: [rewound, { kind: 'delete', range: { start: key } }],
  });
  if (succeeded) await releaseUpload(deps, row, saved);
  return succeeded;
}

/** Frees the bytes of a deleted or rewound session. `saved` was the row of its chunks. */
export async function releaseUpload(
  { store, retention, staging }: DropDeps,
  { tail }: UploadRow,
  saved: KeyValue | undefined,
): Promise<void> {
  if (saved !== undefined) retention.release(savedUploadReferrer(store, saved.value));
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

/** Returns the number of staging files that it has left because a request holds their deleted session. */
export async function sweepUploads(deps: SweepDeps): Promise<number> {
  const { kv, staging, unlessHeld } = deps;
  await dropExpired(deps);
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
