// Checks the metadata of a stopped store, and that every blob that its GC roots reference exists and is intact.

import { join, relative } from 'node:path';
import { systemClock } from '../../../base/clock.js';
import { type BlobHash, emptyDigest, hashesEqual, hashKey, hashLength, toHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { storeLimits } from '../../../base/limits/store.js';
import { crc32 } from '../../../base/node/crc32.js';
import { systemRandom } from '../../../base/random.js';
import type { BlobStore } from '../../../base/store/blob-store.js';
import { ensureClusterId } from '../../../cluster/cluster-id.js';
import { nodeFileSystem as fs } from '../../../lib/log/node-file-system.js';
import { countBadRows } from '../../../meta/check-rows.js';
import { prefixRange } from '../../../meta/keys.js';
import type { KvStore } from '../../../meta/kv.js';
import { KvState } from '../../../meta/kv-state.js';
import { LevelKv } from '../../../meta/level-kv.js';
import { openLevelRowDb } from '../../../meta/level-row-db.js';
import { decodeUploadRow, uploadKeys } from '../../../names/file/upload-rows.js';
import { CallbackMarks } from '../../../store/gc/marks.js';
import { Reachability } from '../../../store/gc/reachability.js';
import { describeRoot } from '../../../store/gc/root.js';
import { evidenceFiles } from '../../../store/trust/evidence-files.js';
import { knownMetadataFile, readKnown } from '../../../store/trust/known-metadata.js';
import { readReachedRevision } from '../../../store/trust/metadata-progress.js';
import { dataKinds } from '../../data-kinds.js';
import type { BlobsToCheck, CheckDeps } from './finding.js';
import { withLevelView } from './level-view.js';

const restore = 'restore a backup of the whole data directory';
/** Missing or damaged blobs of one tree whose paths `fsck` looks up. */
export const fsckPathsCountMax = 100;

/** Returns one referrer for each damaged or missing blob, by `hashKey`; undefined if the metadata is too damaged. */
export async function checkMetadata(
  deps: CheckDeps,
  directory: string,
  blobs: BlobsToCheck,
): Promise<ReadonlyMap<string, ReferencedDamage> | undefined> {
  const { data, report } = deps;
  const advice = `${restore}; without one, --cut-metadata drops the first damaged record of a .log file and all later ones`;
  return withLevelView(deps, directory, { advice }, async (copy) => {
    const db = await openLevelRowDb(copy);
    const kv = new LevelKv(await KvState.open(db), 'fsck');
    try {
      const bad = await countBadRows(db);
      if (bad > 0) {
        report({
          where: relative(data, directory),
          what: `${bad} of its rows are damaged or missing`,
          advice: restore,
        });
        return undefined;
      }
      await checkKnown(deps, kv);
      await checkTails(deps, kv);
      const { table, damaged, store } = blobs;
      const isWhole = (hash: BlobHash) => table.sizeOf(hash) >= 0 && !damaged.has(hashKey(hash));
      return await findReferencedDamage(deps, kv, { store, isWhole });
    } finally {
      await kv.close();
    }
  });
}

export interface ReferencedDamage {
  readonly hash: BlobHash;
  readonly referrer: string;
}

/** Marks from all GC roots, and returns one referrer for each reachable blob that is damaged or missing, by `hashKey`. */
export async function findReferencedDamage(
  { report }: Pick<CheckDeps, 'report'>,
  kv: KvStore,
  { store, isWhole }: { readonly store: Pick<BlobStore, 'open'>; readonly isWhole: (hash: BlobHash) => boolean },
): Promise<ReadonlyMap<string, ReferencedDamage>> {
  const found = new Map<string, ReferencedDamage>();
  const wrong = new Map<string, BlobHash>();
  const marks = new CallbackMarks((hash) => {
    const isFine = hashesEqual(hash, emptyDigest.hash) || isWhole(hash);
    if (!isFine && !found.has(hashKey(hash))) wrong.set(hashKey(hash), hash);
  });
  for await (const root of new Reachability({
    kv,
    clock: systemClock,
    kinds: dataKinds.roots({ store, kv }),
  }).roots()) {
    wrong.clear();
    const isWhole = await root.mark(marks);
    // Finding the path of a blob walks a whole tree. A hash that no entry has yields the description without a path.
    const withoutPath =
      wrong.size > fsckPathsCountMax ? await describeRoot(root, toHash(new Uint8Array(hashLength))) : '';
    for (const [index, [key, hash]] of [...wrong].entries()) {
      found.set(key, { hash, referrer: index < fsckPathsCountMax ? await describeRoot(root, hash) : withoutPath });
    }
    // A node under this root was unreadable. Unless damage found so far, under any root, explains that, it is malformed.
    if (!isWhole && wrong.size === 0 && found.size === 0) {
      report({
        where: await describeRoot(root, emptyDigest.hash),
        what: 'its list of blobs is invalid',
        advice: 'store it again, or delete it',
      });
    }
  }
  return found;
}

async function checkKnown({ data, report }: CheckDeps, kv: LevelKv): Promise<void> {
  let isDamaged = false;
  for (const where of evidenceFiles('metadata-known')) {
    await readKnown(join(data, where)).catch((error: unknown) => {
      if (!(error instanceof CairnError)) throw error;
      isDamaged = true;
      report({ where, what: 'the file is damaged', advice: 'delete it; the server recreates it' });
    });
  }
  const known = isDamaged ? undefined : await knownMetadataFile(data).read();
  if (known === undefined) return;
  // If the metadata has no cluster id, this creates one, but only in the scratch copy.
  const isSame = known.id === (await ensureClusterId(kv, systemRandom));
  // A member of a Raft group may have stopped before it applied all that it acknowledged.
  const reached = (await fs.list(data)).includes('raft') ? 0 : (readReachedRevision(data) ?? 0);
  const { revision } = await kv.status();
  if (isSame && known.revision !== 'distrusted' && Math.max(known.revision, reached) <= revision) return;
  const advice = 'restore a backup, or accept the current metadata with `cairn gc --trust-metadata`';
  report({ where: 'metadata-known', what: 'the metadata was rolled back or replaced', advice });
}

/** Verifies the checksums of the staged tails of unfinished uploads. */
async function checkTails({ data, report }: CheckDeps, kv: LevelKv): Promise<void> {
  let after: Uint8Array | undefined;
  for (let more = true; more;) {
    const page = await kv.range(prefixRange(uploadKeys.sessions()), { after });
    for (const { value } of page.items) {
      const { name, tail } = decodeUploadRow(value);
      if (tail === undefined) continue;
      // A restored directory has no such file, and an operator may delete it.
      const checksum = await checksumOf(join(data, 'staging', tail.name), tail.size);
      if (checksum === undefined || checksum === tail.checksum) continue;
      report({
        where: `staging/${tail.name}`,
        what: `the staged tail of the upload of ${JSON.stringify(name)} is damaged`,
        advice: 'no action is needed: the upload resumes from before the tail',
      });
    }
    after = page.items.at(-1)?.key;
    more = page.more;
  }
}

async function checksumOf(path: string, size: number): Promise<number | undefined> {
  const file = await fs.open(path, 'read');
  if (file === undefined) return undefined;
  try {
    let checksum = 0;
    for (let at = 0; at < size; at += storeLimits.readBytesMax) {
      const piece = new Uint8Array(Math.min(storeLimits.readBytesMax, size - at));
      checksum = crc32(piece.subarray(0, await file.read(piece, at)), checksum);
    }
    return checksum;
  } finally {
    await file.close();
  }
}
