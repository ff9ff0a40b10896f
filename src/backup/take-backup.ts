// Takes an online, incremental backup: first the metadata as of one revision, then all blobs. A hold suspends GC on the
// server throughout, so every blob that the metadata references survives until it is copied. A server restart loses the
// hold, and the backup then starts over at a later revision. Blobs already in the repository, even from an interrupted
// run, are not copied again. The snapshot is recorded only when it is complete.

import type { Clock } from '../base/clock.js';
import { type BlobHash, type Digest, formatHash, hashKey, toDigest } from '../base/digest.js';
import { CairnError, errorCode } from '../base/errors.js';
import { buildTree } from '../format/tree/build-tree.js';
import { currentRevision } from '../meta/current-revision.js';
import type { KvStore } from '../meta/kv.js';
import type { NamedTree } from '../names/tree/tree-name-rows.js';
import { type CopyDeps, type CopyProgress, copyBlobs } from '../store/copy/copy-blobs.js';
import type { CopySource } from '../store/copy/copy-source.js';
import type { DataKinds } from '../store/gc/data-kind.js';
import { HashSet } from '../store/gc/hash-set.js';
import { backedUpRows } from './backed-up-rows.js';
import { claimRepository } from './backup-count.js';
import { BlobBatcher } from './blob-batcher.js';
import { Fingerprint } from './fingerprint.js';
import { summarizeNames } from './left-out.js';
import { encodePage, type MetadataRow, pagesOf } from './metadata-pages.js';
import { describeIncomplete, findKeyed, findReachable, type IncompleteRoot } from './reachable-set.js';
import type { BackupRepository } from './repository.js';
import { type FingerprintedSource, reuseSnapshot, type SnapshotTree } from './reuse-snapshot.js';
import { allBlobs, BackupSnapshot, encodeAbout, itemOf } from './snapshot.js';
import { SnapshotRows } from './snapshot-rows.js';

/** Attempts at a backup that has to start over because the server restarted. */
const backupRoundsCountMax = 5;

/** The admin interface of a running server. */
export interface BackupSource extends CopySource, FingerprintedSource {
  readonly kv: Pick<KvStore, 'get' | 'range'>;
  /** Yields all key records, sorted by key. */
  keyRecords(): AsyncIterable<MetadataRow>;
  /** Yields all blobs, or only the collectable ones, sorted by hash. */
  list(options: { readonly collectableOnly: boolean }): AsyncIterable<Digest>;
  /** Suspends GC until the returned function is called. Calls `onLost` if the hold ends before that. */
  holdAll(onLost: () => void): Promise<() => void>;
  /** False if in doubt: the backup then reports every damaged blob as a loss. */
  isCache(): Promise<boolean>;
}

export interface TakeBackupDeps {
  readonly source: BackupSource;
  readonly repository: BackupRepository;
  readonly kinds: DataKinds;
  readonly clock: Pick<Clock, 'now'>;
  /** This machine's host name. */
  readonly host: string;
  readonly signal: AbortSignal;
  readonly progress: CopyProgress;
  /** Called once for each damaged blob in the repository. The backup copies it again if the server has it. */
  readonly onDamaged?: (blob: Digest) => void;
  /** Called for data that cannot be backed up completely, because the server has lost some of it. */
  readonly onLoss: (error: CairnError) => void;
}

export async function takeBackup(deps: TakeBackupDeps): Promise<NamedTree> {
  const { source, repository, clock, host, signal, onLoss } = deps;
  const cluster = await claimRepository(source.kv, repository);
  await repository.begin();
  const damaged = await repository.verifySome(signal);
  // Damaged blobs may belong to older snapshots, and only a full backup copies those again.
  const reused = damaged.length > 0 ? undefined : await reuseSnapshot(deps, clock.now());
  if (reused !== undefined) return repository.add({ ...reused, host });
  const reported = new HashSet();
  const onDamaged = (blob: Digest) => {
    if (!reported.has(blob.hash)) deps.onDamaged?.(blob);
    reported.add(blob.hash);
  };
  for (const blob of [...damaged, ...(await repository.verifyFiles(signal))]) onDamaged(blob);
  for (let round = 1; ; round++) {
    let isHeld = true;
    const release = await source.holdAll(() => {
      isHeld = false;
    });
    try {
      const { losses, ...copied } = await copySnapshot({ ...deps, onDamaged }, cluster);
      if (isHeld) {
        for (const loss of losses) onLoss(loss);
        return await repository.add({ ...copied, host });
      }
    } finally {
      release();
    }
    if (round === backupRoundsCountMax) {
      throw new CairnError('unavailable', 'the server kept restarting during the backup: try again later');
    }
  }
}

interface CopiedSnapshot extends SnapshotTree {
  readonly losses: readonly CairnError[];
}

async function copySnapshot(deps: TakeBackupDeps, cluster: string): Promise<CopiedSnapshot> {
  const { source, repository, kinds, clock } = deps;
  const { store } = repository;
  const batcher = new BlobBatcher(store);
  const taken = clock.now();
  const changeToken = await source.changeToken();
  const [ofBlobs, ofCollectable] = [new Fingerprint(), new Fingerprint()];
  const [ofKeyRecords, ofMetadata] = [new Fingerprint(), new Fingerprint()];
  const storePages = async (rows: AsyncIterable<MetadataRow>, fingerprint: Fingerprint) => {
    const pages: Digest[] = [];
    for await (const page of pagesOf(rows)) {
      for (const row of page) fingerprint.addRow(row);
      pages.push(await batcher.add(encodePage(page)));
    }
    await batcher.finish();
    return pages;
  };
  const metadata = await storePages(backedUpRows(kinds, source.kv, await currentRevision(source.kv)), ofMetadata);
  const keyRecords = await storePages(source.keyRecords(), ofKeyRecords);
  const listed = new HashSet();
  const { gaps, failures } = await copyListed(
    deps,
    recording(source.list({ collectableOnly: false }), listed, ofBlobs),
    listed,
  );
  // List these last, so that collectable blobs stored during the copy are not taken for standalone ones.
  const listedCollectable = new HashSet();
  for await (const _ of recording(source.list({ collectableOnly: true }), listedCollectable, ofCollectable));

  const kv = new SnapshotRows(store, metadata);
  const present = new HashSet();
  for await (const { hash } of allBlobs(store)) present.add(hash);
  const incomplete: IncompleteRoot[] = [];
  const named = await findReachable({
    store,
    kv,
    kinds,
    present,
    onIncomplete: (root) => void incomplete.push(root),
  });
  const { keyed, unclassified } = await findKeyed(kinds, new SnapshotRows(store, keyRecords));
  const reachable = { has: (hash: BlobHash) => named.has(hash) || keyed.has(hash) };
  // A cache evicts a damaged blob that no name references, so that blob is no loss.
  const forgets = incomplete.every(({ isUnreadable }) => !isUnreadable) && (await source.isCache());
  const needed = { has: (hash: BlobHash) => !forgets || named.has(hash) || unclassified.has(hash) };
  const { carried, lost } = await findDamaged(deps, gaps, { listed, present, reachable, needed });
  // The cache keeps a blob that its disk has merely failed to read.
  const unreadable = failures.filter(({ hash, isDamaged }) => !isDamaged || needed.has(hash)).map(({ hash }) => hash);
  const isStandalone = (hash: BlobHash) =>
    (listed.has(hash) && !listedCollectable.has(hash)) || carried.standalone.has(hash);
  const lacking = new Set(incomplete.map(({ blob }) => blob && hashKey(blob)));
  for (const hash of lost) if (!lacking.has(hashKey(hash))) unreadable.push(hash);
  const losses = unreadable.length > 0 ? [cannotRead(unreadable)] : [];
  if (carried.all.length > 0) losses.push(carriedOver(carried.all));
  for (const root of incomplete) losses.push(await describeIncomplete(root, 'is only partly backed up'));
  const fingerprints =
    gaps.length > 0 || losses.length > 0
      ? undefined
      : [ofBlobs, ofCollectable, ofKeyRecords, ofMetadata].map((each) => each.finish());
  const about = await batcher.add(encodeAbout({ version: 1, cluster, taken, fingerprints, changeToken }));
  const blobs = { isStandalone, reachable, metadata, keyRecords, about };
  const root = await buildTree(
    itemsOf(repository, blobs),
    async (digest, bytes) => void (await batcher.add(bytes, digest)),
  );
  await batcher.finish();
  return { tree: root.digest.hash, itemCount: root.itemCount, fileBytes: root.fileBytes, losses };
}

/** Returns the blobs that were not copied, and those of them that the server has failed to read. */
async function copyListed(
  { source, repository, signal, progress, onDamaged }: TakeBackupDeps,
  blobs: AsyncIterable<Digest>,
  listed: HashSet,
) {
  const gaps: Digest[] = [];
  const failures: { readonly hash: BlobHash; readonly isDamaged: boolean }[] = [];
  const onLost: CopyDeps['onLost'] = (blob, error) => {
    gaps.push(blob);
    // A missing blob was deleted after it was listed, unless `findDamaged` finds it.
    if (error !== undefined) failures.push({ hash: blob.hash, isDamaged: error.code === 'corrupt' });
  };
  const copy = { from: source, to: repository.target, collectable: true, signal, progress, onLost } as const;
  await copyBlobs(copy, blobs);
  for (const blob of await repository.convertLike(source, listed, signal)) onDamaged?.(blob);
  // Both steps read older copies, and may have found them damaged.
  const findBroken = async () => (await repository.recheckDamaged(signal)).filter(({ hash }) => listed.has(hash));
  const broken = await findBroken();
  if (broken.length === 0) return { gaps, failures };
  await copyBlobs(copy, broken);
  const known = new Set(gaps.map(({ hash }) => hashKey(hash)));
  if ((await findBroken()).every(({ hash }) => known.has(hashKey(hash)))) return { gaps, failures };
  throw new CairnError(
    'corrupt',
    'the backup keeps finding damage in the repository: run it with --check, and then again',
  );
}

async function* recording(blobs: AsyncIterable<Digest>, hashes: HashSet, fingerprint: Fingerprint) {
  for await (const blob of blobs) {
    hashes.add(blob.hash);
    fingerprint.addBlob(blob);
    yield blob;
  }
}

type BlobSets = Readonly<Record<'listed' | 'present' | 'reachable' | 'needed', Pick<HashSet, 'has'>>>;

/** A damaged blob was not deleted, so the new snapshot keeps the repository's copy, which may be the last good one. */
async function findDamaged(
  { source, repository }: TakeBackupDeps,
  gaps: readonly Digest[],
  { listed, present, reachable, needed }: BlobSets,
) {
  const wasStandalone = new HashSet();
  const vanished = [...gaps];
  for await (const digest of standaloneInNewest(repository)) {
    if (listed.has(digest.hash)) continue;
    wasStandalone.add(digest.hash);
    vanished.push(toDigest(digest.hash.slice() as BlobHash, digest.size));
  }
  const carried = { all: [] as BlobHash[], standalone: new HashSet() };
  const lost: BlobHash[] = [];
  const seen = new HashSet();
  for await (const blob of source.damaged(vanished)) {
    const { hash } = blob;
    // A blob that was listed and copied has an intact replica on another node.
    if ((listed.has(hash) && present.has(hash)) || seen.has(hash) || !needed.has(hash)) continue;
    seen.add(hash);
    (present.has(hash) ? carried.all : lost).push(hash);
    // A chunk stays with the blobs that it was cut from.
    const [form] = (await repository.source.forms?.describe([blob])) ?? [];
    if (wasStandalone.has(hash) || !(reachable.has(hash) || form?.isChunk)) carried.standalone.add(hash);
  }
  return { carried, lost };
}

/** Yields what can be read: damage to the previous snapshot must not prevent a new one. */
async function* standaloneInNewest(repository: BackupRepository): AsyncGenerator<Digest> {
  try {
    yield* (await BackupSnapshot.open(repository.store, await repository.find())).blobs('standalone');
  } catch (error) {
    if (!['not_found', 'corrupt', 'invalid_argument', 'failed_precondition'].includes(errorCode(error))) throw error;
  }
}

interface BackedUp {
  readonly about: Digest;
  readonly metadata: readonly Digest[];
  readonly keyRecords: readonly Digest[];
  isStandalone(hash: BlobHash): boolean;
  readonly reachable: Pick<HashSet, 'has'>;
}

/** Yields the snapshot's items, sorted by path. */
async function* itemsOf({ store }: BackupRepository, { about, isStandalone, reachable, ...pages }: BackedUp) {
  yield itemOf.about(about);
  for await (const digest of allBlobs(store)) if (isStandalone(digest.hash)) yield itemOf.standalone(digest);
  for (const folder of ['metadata', 'keyRecords'] as const) {
    for (const [index, page] of pages[folder].entries()) yield itemOf.page(folder, page, index);
  }
  const isCollectable = (hash: BlobHash) => reachable.has(hash) && !isStandalone(hash);
  for await (const digest of allBlobs(store)) if (isCollectable(digest.hash)) yield itemOf.collectable(digest);
}

function cannotRead(blobs: readonly BlobHash[]): CairnError {
  return new CairnError(
    'corrupt',
    `not backed up, because the server cannot read it: ${summarizeNames([...new Set(blobs.map(formatHash))])}`,
  );
}

function carriedOver(blobs: readonly BlobHash[]): CairnError {
  const advice = 'the backup keeps its earlier copy: run `cairn restore REPOSITORY DIGEST` to restore it';
  return new CairnError('corrupt', `damaged on the server: ${summarizeNames(blobs.map(formatHash))}; ${advice}`);
}
