// What an upload session counts in its name's quotas. That follows from the rows and the time, so all nodes agree, and
// nothing has to be written when a sender disappears.
//
//   accepted    also during a pause                                          its whole size
//   yielding    it belongs to an upload link, and is idle                    the bytes that have arrived
//   superseded  a copy has its bytes, and it has received nothing since      the bytes that it does not share

import { agreedTime, type Clock } from '../../../base/clock.js';
import { fileLimits } from '../../../base/limits/file.js';
import { rowCost, type WriteRules } from '../../../base/names/namespace.js';
import type { KvStore } from '../../../meta/kv.js';
import { fileKeys } from '../file-rows.js';
import { decodeDoneRow, type UploadRow, uploadKeys } from '../upload-rows.js';

export interface UploadCostDeps {
  readonly kv: Pick<KvStore, 'get'>;
  readonly clock: Pick<Clock, 'now' | 'agreed'>;
}

export interface UploadQuotaDeps extends UploadCostDeps {
  readonly rules: WriteRules;
}

/** The time since the session's row last showed a sign of its sender. */
export function quietMilliseconds({ expiresAt }: UploadRow, clock: Pick<Clock, 'now' | 'agreed'>): number {
  return agreedTime(clock).earliest - (expiresAt - fileLimits.uploadLifetimeMilliseconds);
}

export function isIdle(row: UploadRow, clock: Pick<Clock, 'now' | 'agreed'>): boolean {
  return quietMilliseconds(row, clock) >= fileLimits.uploadIdleMilliseconds;
}

/** The copy that has all bytes of the session, if one was made. */
export function copyOf({ copy, offset }: UploadRow): UploadRow['copy'] {
  return copy?.offset === offset ? copy : undefined;
}

export function expiryOf(row: UploadRow): number {
  return Math.min(row.expiresAt, copyOf(row)?.expiresAt ?? Infinity);
}

/** Whether the session's copy still exists, as a session or as a version. */
export async function isSupersededByCopy(kv: UploadCostDeps['kv'], row: UploadRow): Promise<boolean> {
  const copy = copyOf(row);
  if (copy === undefined) return false;
  if ((await kv.get(uploadKeys.session(copy.uploadId))) !== undefined) return true;
  const done = await kv.get(uploadKeys.done(copy.uploadId));
  if (done === undefined) return false;
  const { fileId, version } = decodeDoneRow(done.value);
  return (await kv.get(fileKeys.version(fileId, version))) !== undefined;
}

/** Each session stages its own tail. Only the first of a chain of copies is free, or the chain could fill the disk. */
export function supersededCost({ copiedFrom, copy, tail }: UploadRow): number {
  return copiedFrom === undefined && copy?.hasTail !== false ? 0 : rowCost(tail?.size ?? 0);
}

export async function uploadCost({ kv, clock }: UploadCostDeps, row: UploadRow): Promise<number> {
  if (await isSupersededByCopy(kv, row)) return supersededCost(row);
  // A copied session has given up its reservation, and only a charged part gets it back.
  return rowCost(
    (row.yieldsQuota && isIdle(row, clock)) || copyOf(row) !== undefined ? row.offset : row.size,
    row.partsCount || 1,
  );
}

/** The part of the session's size that it has given up. */
export async function unreservedBytes(deps: UploadQuotaDeps, row: UploadRow): Promise<number> {
  const bytes = rowCost(row.size) - (await uploadCost(deps, row));
  // The last count may have seen the session live.
  if (bytes > 0) deps.rules.onFreed?.(row.name);
  return bytes;
}

/** Runs a commit after which the session's whole size counts. Throws `no_space` if that no longer fits. */
export async function withWholeSize<T>(deps: UploadQuotaDeps, row: UploadRow, commit: () => Promise<T>): Promise<T> {
  const bytes = await unreservedBytes(deps, row);
  return bytes > 0 ? deps.rules.charge(row.name, bytes, commit) : commit();
}
