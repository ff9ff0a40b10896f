// Copies everything that a running server has: first the metadata as it is at one moment, then all blobs. From before that moment
// until the end, the server collects nothing, so that all that the metadata needs is still there when its turn comes. If the server is
// restarted meanwhile, that is no longer certain, and a later moment is copied. What the place has from earlier backups, or from one
// that was broken off, is not copied again. Only a whole backup gets its name.

import type { Clock } from '../base/clock.js';
import { type BlobHash, type Digest, formatHash, hashKey, toDigest } from '../base/digest.js';
import { CairnError, errorCode } from '../base/errors.js';
import { limits } from '../base/limits.js';
import { buildTree } from '../format/tree/build-tree.js';
import { allRows } from '../meta/all-rows.js';
import { currentRevision } from '../meta/current-revision.js';
import { textKey } from '../meta/keys.js';
import type { KvStore } from '../meta/kv.js';
import type { NamedTree } from '../names/tree/tree-name-rows.js';
import type { DataKinds } from '../store/gc/data-kind.js';
import { HashSet } from '../store/gc/hash-set.js';
import { backedUpRows } from './backed-up-rows.js';
import { BlobGatherer } from './blob-batcher.js';
import { type BlobReader, type CopyDeps, type CopyProgress, copyBlobs, noting } from './copy-blobs.js';
import { someOf } from './left-out.js';
import { encodePage, type MetadataRow, pagesOf } from './metadata-pages.js';
import { describeLack, findNeeded, type Lack } from './reachable-set.js';
import type { BackupRepository } from './repository.js';
import { allBlobs, BackupSnapshot, encodeAbout, itemOf } from './snapshot.js';
import { MomentRows } from './snapshot-rows.js';

/** A running server, as an admin sees it. */
export interface BackupSource extends BlobReader {
  readonly kv: Pick<KvStore, 'get' | 'range'>;
  /** What is noted beside the blobs, in order of keys. */
  keyRecords(): AsyncIterable<MetadataRow>;
  /** All blobs in order of their hashes, or the parts among them. */
  list(options: { readonly collectableOnly: boolean }): AsyncIterable<Digest>;
  /**
   * The blobs that the server knows to be damaged, which `list` leaves out. `vanished` are the standalone blobs of the previous backup
   * that were not listed: a server that does not know of all damage in its cluster is asked about each.
   */
  damaged(vanished: readonly Digest[]): AsyncIterable<Digest>;
  /** Resolves when no part is collected any more, until the returned function is called, or `onLost` is. */
  holdAll(onLost: () => void): Promise<() => void>;
}

export interface TakeBackupDeps {
  readonly source: BackupSource;
  readonly place: BackupRepository;
  readonly kinds: DataKinds;
  readonly clock: Pick<Clock, 'now'>;
  /** What this machine is called. */
  readonly host: string;
  readonly signal: AbortSignal;
  readonly progress: CopyProgress;
  /** Told of what cannot be backed up as a whole, since the server has lost a part of it. */
  readonly onLoss: (error: CairnError) => void;
}

export async function takeBackup(deps: TakeBackupDeps): Promise<NamedTree> {
  const { source, place, host, onLoss } = deps;
  const cluster = Buffer.from((await source.kv.get(textKey('cluster/id')))?.value ?? []).toString();
  await place.belongTo(cluster);
  await place.begin();
  for (let round = 1; ; round++) {
    let isHeld = true;
    const release = await source.holdAll(() => {
      isHeld = false;
    });
    try {
      const { losses, ...copied } = await copyMoment(deps, cluster);
      if (isHeld) {
        for (const loss of losses) onLoss(loss);
        return await place.add({ ...copied, host });
      }
    } finally {
      release();
    }
    if (round === limits.backupRoundsCountMax) {
      throw new CairnError(
        'unavailable',
        'the server was restarted again and again while it was copied: try again later',
      );
    }
  }
}

interface CopiedMoment extends Pick<NamedTree, 'tree' | 'itemCount' | 'fileBytes'> {
  /** What cannot be backed up as a whole. */
  readonly losses: readonly CairnError[];
}

async function copyMoment(deps: TakeBackupDeps, cluster: string): Promise<CopiedMoment> {
  const { source, place, kinds, clock, signal, progress } = deps;
  const { store } = place;
  const made = new BlobGatherer(store);
  const taken = clock.now();
  const storePages = async (rows: AsyncIterable<MetadataRow>) => {
    const pages: Digest[] = [];
    for await (const page of pagesOf(rows)) pages.push(await made.add(encodePage(page)));
    await made.finish();
    return pages;
  };
  const metadata = await storePages(backedUpRows(kinds, source.kv, await currentRevision(source.kv)));
  const keyRecords = await storePages(source.keyRecords());
  const listed = new HashSet();
  const unreadable: BlobHash[] = [];
  const onLost: CopyDeps['onLost'] = ({ hash }, error) => {
    // What is missing was deleted since it was listed.
    if (error !== undefined) unreadable.push(hash);
  };
  const copy = { from: source, to: store, collectable: true, signal, progress, onLost } as const;
  await copyBlobs(copy, noting(source.list({ collectableOnly: false }), listed));
  // Listed last, so that also those are known as parts that were stored meanwhile.
  const listedParts = new HashSet();
  for await (const { hash } of source.list({ collectableOnly: true })) listedParts.add(hash);
  const present = new HashSet();
  for await (const { hash } of allBlobs(store)) present.add(hash);
  const lacks: Lack[] = [];
  const kv = new MomentRows(store, metadata);
  const needed = await findNeeded({ store, kv, kinds, present, onLack: (lack) => void lacks.push(lack) });
  for await (const { value } of allRows(new MomentRows(store, keyRecords))) {
    // If it is missing, it was evicted, or its key has got another value since.
    const blob = kinds.referenceIn(value);
    if (blob !== undefined) needed.add(blob);
  }
  const { carried, lost } = await findDamaged(deps, { listed, present, needed });
  const isKept = (hash: BlobHash) => (listed.has(hash) && !listedParts.has(hash)) || carried.standalone.has(hash);
  const lacking = new Set(lacks.map(({ blob }) => blob && hashKey(blob)));
  for (const hash of lost) if (!lacking.has(hashKey(hash))) unreadable.push(hash);
  const losses = unreadable.length > 0 ? [cannotRead(unreadable)] : [];
  if (carried.all.length > 0) losses.push(carriedOver(carried.all));
  for (const lack of lacks) losses.push(await describeLack(lack, 'is not backed up as a whole'));
  const about = await made.add(encodeAbout({ version: 1, cluster, taken }));
  const blobs = { isKept, needed, metadata, notes: keyRecords, about };
  const root = await buildTree(itemsOf(place, blobs), async (digest, bytes) => void (await made.add(bytes, digest)));
  await made.finish();
  return { tree: root.digest.hash, itemCount: root.itemCount, fileBytes: root.fileBytes, losses };
}

/** A damaged blob was not deleted, so the repository's copy, which may be the last good one, belongs to the new backup, too. */
async function findDamaged(
  { source, place }: TakeBackupDeps,
  { listed, present, needed }: Readonly<Record<'listed' | 'present' | 'needed', HashSet>>,
) {
  const wasStandalone = new HashSet();
  const vanished: Digest[] = [];
  for await (const digest of standaloneInNewest(place)) {
    if (listed.has(digest.hash)) continue;
    wasStandalone.add(digest.hash);
    vanished.push(toDigest(digest.hash.slice() as BlobHash, digest.size));
  }
  const carried = { all: [] as BlobHash[], standalone: new HashSet() };
  const lost: BlobHash[] = [];
  const seen = new HashSet();
  for await (const { hash } of source.damaged(vanished)) {
    // Another node has a good replica.
    if (listed.has(hash) || seen.has(hash)) continue;
    seen.add(hash);
    (present.has(hash) ? carried.all : lost).push(hash);
    if (wasStandalone.has(hash) || !needed.has(hash)) carried.standalone.add(hash);
  }
  return { carried, lost };
}

/** As far as that backup can be read: its damage must not prevent a new one. */
async function* standaloneInNewest(place: BackupRepository): AsyncGenerator<Digest> {
  try {
    yield* (await BackupSnapshot.open(place.store, await place.find())).blobs('kept');
  } catch (error) {
    if (!['not_found', 'corrupt', 'invalid_argument', 'failed_precondition'].includes(errorCode(error))) throw error;
  }
}

interface BackedUp {
  readonly about: Digest;
  readonly metadata: readonly Digest[];
  readonly notes: readonly Digest[];
  /** Whether the blob is kept for its own sake. */
  isKept(hash: BlobHash): boolean;
  readonly needed: HashSet;
}

/** In order of their paths. */
async function* itemsOf({ store }: BackupRepository, { about, isKept, needed, ...pages }: BackedUp) {
  yield itemOf.about(about);
  for await (const digest of allBlobs(store)) if (isKept(digest.hash)) yield itemOf.kept(digest);
  for (const folder of ['metadata', 'notes'] as const) {
    for (const [index, page] of pages[folder].entries()) yield itemOf.page(folder, page, index);
  }
  const isPart = (hash: BlobHash) => needed.has(hash) && !isKept(hash);
  for await (const digest of allBlobs(store)) if (isPart(digest.hash)) yield itemOf.part(digest);
}

function cannotRead(blobs: readonly BlobHash[]): CairnError {
  return new CairnError('corrupt', `not backed up, since the server cannot read it: ${someOf(blobs.map(formatHash))}`);
}

function carriedOver(blobs: readonly BlobHash[]): CairnError {
  const advice = 'the backup keeps its earlier copy, which `cairn restore PLACE DIGEST` gives back';
  return new CairnError('corrupt', `damaged on the server: ${someOf(blobs.map(formatHash))}; ${advice}`);
}
