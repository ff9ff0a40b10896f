// Deterministic simulation of a cache on a disk that crashes, with concurrent writes, lookups, deletes, GC and
// eviction. The invariant: a blob that was reported present is readable until its lease expires, and so is every
// reachable blob.
//
// Everything is in memory, time advances with the event loop, and the seed determines the whole run.

import { setImmediate as nextTurn } from 'node:timers/promises';
import { type BlobHash, type Digest, hashHex, hashKey } from '../../../src/base/digest.js';
import { CairnError, errorCode } from '../../../src/base/errors.js';
import { buildTree } from '../../../src/format/tree/build-tree.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import type { Pin } from '../../../src/names/pin/pin-rows.js';
import { Evictor } from '../../../src/store/eviction/evictor.js';
import { Leases, type SharedLeases, shareLeases } from '../../../src/store/eviction/leases.js';
import { LeasingStore } from '../../../src/store/eviction/leasing-store.js';
import type { Reachability } from '../../../src/store/gc/reachability.js';
import type { RetainingStoreDeps } from '../../../src/store/gc/retaining-store.js';
import { crashDisk, type Disk, emptyDisk } from '../../fault/machine.js';
import { file, sorted } from '../../support/content/trees.js';
import { ForgetfulRowDb } from '../../support/metadata/forgetful-row-db.js';
import { bytesOf, streamOf } from '../../support/servers/file-service.js';
import { memoryStorage, openRetainedOver } from '../../support/servers/retained.js';
import { type SeededRandom, seededRandom } from '../../support/simulation/random.js';
import { openStoreIn } from '../../support/stores/local-store.js';
import { noEvictionHooks } from '../../support/stores/no-hooks.js';
import { ManualClock } from '../../support/time/manual-clock.js';
import { tasksOn } from '../../support/time/tasks.js';

const keepSeconds = 4;
/** Few, so that blobs share cells. */
const leaseCellsCount = 64;
const bytesMax = 110_000;
const segmentBytesTarget = 40_000;
const contentsCount = 40;
const contentBytesMax = 10_000;
/** In half of the runs the machine crashes at one of these. */
const operationsCount = 100;
/** The number of steps of each actor in a run. */
const stepsCount = 10;
/** The simulated time per event loop turn. */
const turnMilliseconds = 20;

/** Bugs that the simulation must detect. */
export type PlantedBug = 'leases end early' | 'trees are forgotten' | 'roots are read at two revisions';

interface Content {
  readonly digest: Digest;
  readonly bytes: Uint8Array;
}

/** Contents for all runs. They are slices of the same bytes, so some of them share chunks. */
const allContents: readonly Content[] = (() => {
  const random = seededRandom(1);
  const source = random.bytes(20 * contentBytesMax);
  return Array.from({ length: 10 * contentsCount }, () => {
    const start = random.below(source.length - contentBytesMax);
    const bytes = source.subarray(start, start + random.between(1, contentBytesMax));
    return { digest: digestBlob(bytes), bytes };
  });
})();

/** The errors that a full cache or a concurrent change may cause. Any other error is a bug. */
const refusals = ['no_space', 'failed_precondition', 'conflict', 'not_found'];

export class CacheLife {
  readonly #random: SeededRandom;
  readonly #bug: PlantedBug | undefined;
  readonly #contents: readonly Content[];
  readonly #place = memoryStorage();
  /** The lease expiry of each blob, by `hashKey`. */
  readonly #leased = new Map<string, { readonly hash: BlobHash; readonly until: number }>();
  /** What the roots reference: the bytes of file versions, and the blobs of trees and pins. */
  readonly #files = new Map<string, Uint8Array>();
  readonly #holders = new Map<string, readonly BlobHash[]>();
  /** The full contents of the unfinished uploads. */
  readonly #sessions = new Map<string, Uint8Array>();
  /** Files and versions that were deleted, or may have been. */
  readonly #deleted = new Set<string>();
  /** How often a delete of each blob has begun or ended, by `hashKey`. */
  readonly #removals = new Map<string, number>();
  #disk: Disk;
  #rows = new ForgetfulRowDb();
  #clock = new ManualClock();
  /** The state that a clean shutdown has saved. */
  #savedPromises: SharedLeases | undefined;
  #machine!: Awaited<ReturnType<CacheLife['start']>>;
  #names = 0;

  constructor(random: SeededRandom, bug?: PlantedBug) {
    this.#random = random;
    this.#bug = bug;
    this.#disk = emptyDisk(random.below(1e9));
    // More than fit into the cache, but few enough that files, trees and clients share them.
    this.#contents = Array.from({ length: contentsCount }, () => random.pick(allContents));
  }

  async start() {
    // A new process restarts the lease clock, but earlier leases stay valid.
    const clock = this.#clock;
    const random = seededRandom(this.#random.below(1e9));
    const shared = this.#savedPromises ?? shareLeases(keepSeconds, leaseCellsCount);
    this.#savedPromises = undefined;
    const leases = new Leases(shared);
    const evictor = new Evictor({ tasks: tasksOn(clock), clock, random, bytesMax, leases, onEvicted: () => {} });
    if (this.#bug === 'leases end early') leases.expiryOf = () => 0;
    const local = await openStoreIn('/data', {
      fs: this.#disk.fs,
      index: this.#disk.index.home(),
      clock,
      random,
      quota: evictor,
      segmentBytesTarget,
      maintenanceIntervalMilliseconds: 1000,
    });
    const retained = await openRetainedOver({
      chunking: { kind: 'fastcdc', averageBytes: 2048 },
      clock,
      random,
      plain: local,
      rows: this.#rows,
      storage: this.#place,
      marksFs: this.#disk.fs,
      adapt: (store, holds) => new LeasingStore({ store, leases: new Leases(shared), holds }),
      forgets: this.#bug === 'trees are forgotten' ? 'trees' : undefined,
      adaptReachability: this.#bug === 'roots are read at two revisions' ? readOnce : undefined,
    });
    evictor.start({ ...noEvictionHooks, store: local, retaining: retained.store });
    return { ...retained, evictor, shared };
  }

  /** Fails if the invariant is violated. */
  async run(): Promise<void> {
    let isOver = false;
    const pass = () => {
      this.#clock.advance(turnMilliseconds);
      if (!isOver) setImmediate(pass);
    };
    pass();
    try {
      for (let lives = this.#random.between(1, 2); lives > 0; lives--) {
        await this.#live();
        await this.#stop();
      }
      this.#machine = await this.start();
      await this.#machine.collector.collectAll();
      await this.#check();
    } finally {
      isOver = true;
    }
  }

  async #live(): Promise<void> {
    if (this.#random.chance(0.5)) this.#crashAt(this.#random.below(operationsCount));
    try {
      this.#machine = await this.start();
      await this.#check();
      await Promise.all([1, 2, 3].map(() => this.#act()));
      await this.#check();
      if (this.#random.chance(0.3)) await this.#close();
    } catch (error) {
      if (!this.#disk.fs.crashed) throw error;
    }
  }

  /** Crashes the machine in the middle of a disk operation. */
  #crashAt(number: number): void {
    const { fs } = this.#disk;
    fs.inject = (operation) => {
      if (operation.number !== number) return undefined;
      this.#rows.failAfter(0);
      return 'crash';
    };
  }

  async #close(): Promise<void> {
    const { evictor, collector, uploads, store, shared } = this.#machine;
    await uploads.close();
    await collector.close();
    await evictor.close();
    await store.close();
    this.#savedPromises = shared;
  }

  async #stop(): Promise<void> {
    // Work that still runs in the old process sees neither the new disk nor the new clock.
    this.#disk.fs.stop();
    this.#disk = crashDisk(this.#disk, this.#random.below(1e9));
    this.#rows = await this.#rows.crash(this.#random);
    const clock = new ManualClock();
    clock.advance(this.#clock.now() - clock.now());
    this.#clock = clock;
  }

  async #act(): Promise<void> {
    for (let step = 0; step < stepsCount; step++) {
      try {
        await this.#random.pick(this.#actions).call(this);
      } catch (error) {
        if (this.#disk.fs.crashed) return;
        if (!refusals.includes(errorCode(error))) throw error;
      }
    }
  }

  readonly #actions = [
    ...[this.#put, this.#put, this.#put, this.#ask, this.#read, this.#remove],
    ...[this.#upload, this.#upload, this.#beginSession, this.#resume, this.#resume, this.#changeFile, this.#changeFile],
    ...[this.#sync, this.#pin, this.#release, this.#release, this.#collect, this.#wait],
  ];

  /** Records the leases that a call has granted, unless the machine has crashed or the blob was deleted meanwhile. */
  async #leasing(hashes: readonly BlobHash[], ask: () => Promise<readonly boolean[]>): Promise<void> {
    const removals = hashes.map((hash) => this.#removals.get(hashKey(hash)));
    const until = this.#clock.now() + 1000 * keepSeconds;
    const results = await ask();
    if (this.#disk.fs.crashed) return;
    for (const [index, hash] of hashes.entries()) {
      const key = hashKey(hash);
      const isSure = results[index] && removals[index] === this.#removals.get(key) && !isOdd(removals[index]);
      if (isSure) this.#leased.set(key, { hash, until });
    }
  }

  async #put(): Promise<void> {
    const { digest, bytes } = this.#random.pick(this.#contents);
    await this.#leasing([digest.hash], async () => {
      await this.#machine.store.write(bytes);
      return [true];
    });
  }

  async #ask(): Promise<void> {
    const hashes = this.#contents.map(({ digest }) => digest.hash).filter(() => this.#random.chance(0.05));
    await this.#leasing(hashes, async () =>
      (await this.#machine.store.stat(hashes, { intent: 'keep' })).map((stat) => stat !== undefined),
    );
  }

  async #read(): Promise<void> {
    const { hash, until } = this.#random.pick([...this.#leased.values(), { hash: undefined, until: 0 }]);
    if (hash !== undefined && until > this.#clock.now()) await this.#readBlob(hash, () => until > this.#clock.now());
    const version = this.#random.pick([...this.#files.keys(), undefined]);
    if (version !== undefined) await this.#readVersion(version);
  }

  /** An explicit delete, which ignores leases. */
  async #remove(): Promise<void> {
    const { hash } = this.#random.pick(this.#contents).digest;
    const key = hashKey(hash);
    const count = () => this.#removals.set(key, (this.#removals.get(key) ?? 0) + 1);
    // One delete at a time for each blob, so that an odd count means that a delete is in flight.
    if (isOdd(this.#removals.get(key))) return;
    const before = this.#leased.get(key);
    this.#leased.delete(key);
    count();
    try {
      await this.#machine.store.delete([hash]);
    } catch (error) {
      if (before !== undefined && errorCode(error) === 'failed_precondition') this.#leased.set(key, before);
      throw error;
    } finally {
      count();
    }
  }

  async #upload(): Promise<void> {
    const bytes = this.#newFile();
    const { fileId, version } = await this.#machine.files.upload(this.#someName(), bytes);
    this.#addVersion(fileId, version, bytes);
  }

  #newFile(): Uint8Array {
    return Buffer.concat([this.#random.pick(this.#contents).bytes, this.#random.pick(this.#contents).bytes]);
  }

  #someName(): string {
    return `file ${this.#random.below(8)}`;
  }

  #addVersion(fileId: string, version: number, bytes: Uint8Array): void {
    const key = `${fileId}@${version}`;
    if (!this.#disk.fs.crashed && !this.#deleted.has(fileId) && !this.#deleted.has(key)) this.#files.set(key, bytes);
  }

  async #beginSession(): Promise<void> {
    const bytes = this.#newFile();
    const { uploadId } = await this.#machine.uploads.create(this.#someName(), bytes.length);
    if (!this.#disk.fs.crashed) this.#sessions.set(uploadId, bytes);
  }

  /** Sends some or all of the remaining bytes of an upload. */
  async #resume(): Promise<void> {
    const [uploadId, bytes] = this.#random.pick([...this.#sessions, [undefined, undefined] as const]);
    if (uploadId === undefined) return;
    // No other actor may use the upload meanwhile.
    this.#sessions.delete(uploadId);
    try {
      if (await this.#send(uploadId, bytes, this.#random.between(1, bytes.length))) return;
    } catch (error) {
      if (errorCode(error) !== 'no_space') throw error;
    }
    this.#sessions.set(uploadId, bytes);
  }

  /** Returns whether the upload is complete. */
  async #send(uploadId: string, bytes: Uint8Array, count: number): Promise<boolean> {
    const { uploads } = this.#machine;
    const { offset } = await uploads.info(uploadId);
    try {
      await uploads.append(uploadId, offset, streamOf([bytes.subarray(offset, offset + count)]));
    } catch (error) {
      // A restart has lost the staged bytes. The next attempt resumes before them.
      if (errorCode(error) === 'conflict') return false;
      throw error;
    }
    if (offset + count < bytes.length) return false;
    const { fileId, version } = await uploads.complete(uploadId).catch((error: unknown) => {
      if (errorCode(error) === 'conflict')
        throw new Error(`a part of the upload ${uploadId} is gone`, { cause: error });
      throw error;
    });
    this.#addVersion(fileId, version, bytes);
    return true;
  }

  async #changeFile(): Promise<void> {
    const { files } = this.#machine;
    const [key, bytes] = this.#random.pick([...this.#files, ['', undefined] as const]);
    if (bytes === undefined) return;
    const [fileId, version] = key.split('@') as [string, string];
    const what = this.#random.pick(['restore', 'prune', 'delete', 'delete']);
    if (what === 'restore') {
      const { version: added } = await files.restore(fileId, Number(version));
      this.#addVersion(fileId, added, bytes);
    } else if (what === 'prune') {
      const { items } = await files.versions(fileId);
      for (const old of items.slice(1)) this.#forgetFile(`${fileId}@${old.version}`);
      await files.prune(fileId, { last: 1 }, { before: items[0]!.version });
    } else {
      this.#forgetFile(fileId);
      await files.delete(fileId, { purges: true });
    }
  }

  /** Removes a whole file, or one of its versions, from the model. */
  #forgetFile(deleted: string): void {
    this.#deleted.add(deleted);
    for (const key of this.#files.keys()) if (key === deleted || key.startsWith(`${deleted}@`)) this.#files.delete(key);
  }

  /** Stores a tree as a client does: finds the missing blobs, sends them, and names the tree. */
  async #sync(): Promise<void> {
    const { store, holds } = this.#machine;
    const contents = this.#contents.filter(() => this.#random.chance(0.04));
    const blobs = new Map(contents.map((content) => [hashKey(content.digest.hash), content]));
    const items = sorted(contents.map(({ digest }, index) => ({ ...file(`${index}`), digest })));
    const root = await buildTree(items, async (digest, node) => {
      blobs.set(hashKey(digest.hash), { digest, bytes: node.slice() });
    });
    const sent = [...blobs.values()];
    const hashes = sent.map(({ digest }) => digest.hash);
    // Current clients hold collectable blobs until the tree is named. Older ones write standalone blobs.
    const collectable = this.#random.chance(0.5) ? true : undefined;
    const release = collectable ? holds.begin() : () => {};
    try {
      const stats = await store.stat(hashes, collectable ? { intent: 'hold' } : { intent: 'keep' });
      const missing = sent.filter((_, index) => stats[index] === undefined);
      for (const result of await store.writeMany(missing, { collectable }))
        if (result instanceof CairnError) throw result;
      await this.#nameTree(root.digest.hash, items.length, hashes);
    } finally {
      release();
    }
  }

  async #nameTree(tree: BlobHash, itemCount: number, hashes: readonly BlobHash[]): Promise<void> {
    const name = `tree ${this.#names++}`;
    await this.#machine.names.set({ name, tree, host: '', itemCount, fileBytes: 0 }, () => this.#look(hashes));
    this.#addHolder(name, hashes);
    if (this.#random.chance(0.3)) await this.#addPin({ kind: 'tree', blob: tree }, hashes);
  }

  async #look(hashes: readonly BlobHash[]): Promise<void> {
    const isMissing = (await this.#machine.store.stat(hashes)).includes(undefined);
    if (isMissing) throw new CairnError('failed_precondition', 'blobs are missing');
  }

  async #pin(): Promise<void> {
    const { hash } = this.#random.pick(this.#contents).digest;
    await this.#addPin({ kind: 'blob', blob: hash }, [hash]);
  }

  async #addPin(pinned: Pick<Pin, 'kind' | 'blob'>, hashes: readonly BlobHash[]): Promise<void> {
    const name = `pin ${this.#names++}`;
    await this.#machine.pins.add({ name, ...pinned }, () => this.#look(hashes));
    this.#addHolder(name, hashes);
  }

  #addHolder(name: string, hashes: readonly BlobHash[]): void {
    if (!this.#disk.fs.crashed) this.#holders.set(name, hashes);
  }

  async #release(): Promise<void> {
    const { names, pins } = this.#machine;
    const name = this.#random.pick([...this.#holders.keys(), '']);
    if (!this.#holders.delete(name)) return;
    await (name.startsWith('pin') ? pins.remove(name) : names.remove(name));
  }

  async #collect(): Promise<void> {
    await this.#machine.collector.collectAll();
    await this.#machine.saveMarks();
  }

  async #wait(): Promise<void> {
    for (let seconds = this.#random.between(1, 2 * keepSeconds); seconds > 0; seconds--) {
      this.#clock.advance(1000);
      await nextTurn();
    }
  }

  async #check(): Promise<void> {
    for (const { hash, until } of this.#leased.values()) {
      await this.#readBlob(hash, () => until > this.#clock.now());
    }
    for (const [name, hashes] of this.#holders) {
      for (const hash of hashes) await this.#readBlob(hash, () => this.#holders.has(name));
    }
    for (const key of this.#files.keys()) await this.#readVersion(key);
  }

  async #readBlob(hash: BlobHash, mustBeThere: () => boolean): Promise<void> {
    const handle = await this.#machine.plain.open(hash);
    if (handle === undefined) {
      if (mustBeThere() && !this.#disk.fs.crashed) throw new Error(`${hashHex(hash)} is gone`);
      return;
    }
    await handle.read({ start: 0, end: handle.digest.size }).finally(() => handle.close());
  }

  async #readVersion(key: string): Promise<void> {
    const want = this.#files.get(key)!;
    const [fileId, version] = key.split('@') as [string, string];
    const got = await bytesOf((await this.#machine.files.open(fileId, { version: Number(version) })).bytes());
    if (Buffer.compare(got, want) !== 0) throw new Error(`other bytes in ${key}`);
  }
}

const isOdd = (count = 0) => count % 2 === 1;

/**
 * Reads the roots only once for each blob, and caches an "unreachable" result. Later checks therefore mix the states of
 * different revisions.
 */
function readOnce(reachability: Reachability): RetainingStoreDeps['reachability'] {
  const unreachable = new Set<string>();
  return {
    find: (blobs) => reachability.find(blobs),
    async findUnreachable(blobs, pause) {
      const unknown = blobs.filter((hash) => !unreachable.has(hashKey(hash)));
      for (const hash of await reachability.findUnreachable(unknown, pause)) unreachable.add(hashKey(hash));
      return blobs.filter((hash) => unreachable.has(hashKey(hash)));
    },
  };
}
