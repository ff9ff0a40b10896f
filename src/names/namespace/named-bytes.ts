// Counts the logical bytes of a namespace's names: the sizes of all versions of its files and trees, and of its unfinished
// uploads, pins, streams and git-lfs objects, each at its `rowCost`. Compression and sharing do not count, so that one team's
// count does not depend on another team's data. Only rows are read, and only those of the namespace, except for
// git-lfs, whose keys have no name.

import type { Clock } from '../../base/clock.js';
import { covers, rowCost } from '../../base/names/namespace.js';
import { prefixRange, textKey } from '../../meta/keys.js';
import type { KvStore } from '../../meta/kv.js';
import { namespaceRanges, rowsIn } from '../../meta/within-ranges.js';
import { decodeLfsLock, lfsLockPrefix } from '../cache-key/lfs-locks.js';
import { decodeLfsObject, lfsPrefix } from '../cache-key/lfs-rows.js';
import { decodeFileRow, fileKeys } from '../file/file-rows.js';
import type { UploadIndex } from '../file/session/upload-index.js';
import { uploadCost } from '../file/session/upload-quota.js';
import { decodePin, pinKeys } from '../pin/pin-rows.js';
import { decodeStream, decodeTail, streamKeys } from '../stream/stream-rows.js';
import { decodeVersion, treeNameKeys } from '../tree/tree-name-rows.js';

export interface NamedBytes {
  readonly bytes: number;
  /** The share of the unfinished uploads. */
  readonly uploadBytes: number;
  /** The share of the files' earlier versions. */
  readonly historyBytes: number;
}

export async function countNamedBytes(
  kv: Pick<KvStore, 'range' | 'get'>,
  clock: Pick<Clock, 'now'>,
  uploads: UploadIndex,
  namespace: string,
): Promise<NamedBytes> {
  let bytes = 0;
  // Before the files, so that an upload that completes meanwhile is not missed.
  for await (const { row } of (await uploads.within([namespace])).sessions)
    bytes += await uploadCost({ kv, clock }, row);
  const uploadBytes = bytes;
  let historyBytes = 0;
  for await (const { value } of rowsIn(kv, ...namespaceRanges(fileKeys.byName, namespace))) {
    const file = decodeFileRow(value);
    bytes += rowCost(file.bytes, file.versions);
    historyBytes += rowCost(file.bytes, file.versions) - rowCost(file.latest.manifest.bytes);
  }
  for await (const { value } of rowsIn(kv, ...treeNameKeys.versionsWithin(namespace))) {
    bytes += rowCost(decodeVersion(value).fileBytes);
  }
  for await (const { value } of rowsIn(kv, ...pinKeys.within(namespace))) bytes += rowCost(decodePin(value).bytes ?? 0);
  for await (const { value } of rowsIn(kv, ...namespaceRanges(streamKeys.stream, namespace))) {
    const { id, over } = decodeStream(value);
    const tail = over === undefined ? await kv.get(streamKeys.tail(id)) : undefined;
    bytes += rowCost(tail === undefined ? (over?.size ?? 0) : decodeTail(tail.value).end);
  }
  for await (const { value } of rowsIn(kv, prefixRange(textKey(lfsPrefix)))) {
    const { repository, blob } = decodeLfsObject(value);
    if (covers(namespace, repository)) bytes += rowCost(blob.size);
  }
  for await (const { value } of rowsIn(kv, prefixRange(textKey(lfsLockPrefix)))) {
    if (covers(namespace, decodeLfsLock(value).repository)) bytes += rowCost(0);
  }
  return { bytes, uploadBytes, historyBytes };
}
