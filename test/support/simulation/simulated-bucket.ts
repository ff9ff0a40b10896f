// Simulates nodes that share a bucket and metadata, in one process. Requests are delayed, dropped or delivered late,
// responses are lost, and processes are killed and frozen, while clients write, delete, stat and read. The history must
// be linearizable, and at the end every node, including a new one, must have the same intact blobs.

import { type Clock, sleep } from '../../../src/base/clock.js';
import { type Digest, hashHex } from '../../../src/base/digest.js';
import { CairnError, errorCode } from '../../../src/base/errors.js';
import { blobPieces } from '../../../src/base/store/blob-pieces.js';
import type { BlobStore } from '../../../src/base/store/blob-store.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { keyName, prefixRange, textKey } from '../../../src/meta/keys.js';
import type { KvStore, Txn } from '../../../src/meta/kv.js';
import { pinRoots } from '../../../src/names/pin/pin-roots.js';
import { Pins } from '../../../src/names/pin/pins.js';
import { claimRoots } from '../../../src/savings/claim-rows.js';
import type { BucketStore } from '../../../src/store/bucket/bucket-store.js';
import {
  beatPrefix,
  commitLogPrefix,
  encodeNumber,
  headKey,
  voteKey,
} from '../../../src/store/bucket/format/commit-log-rows.js';
import { encodeLogObject } from '../../../src/store/bucket/format/log-object.js';
import { bucketContentsReadBytes } from '../../../src/store/bucket/maintenance/orphans.js';
import { openBucketStore } from '../../../src/store/bucket/open-bucket-store.js';
import type { IndexHome } from '../../../src/store/cas/rows/index-db.js';
import { LeasingStore } from '../../../src/store/eviction/leasing-store.js';
import { Holds, shareHolds } from '../../../src/store/gc/holds.js';
import { Reachability } from '../../../src/store/gc/reachability.js';
import { RetainingStore } from '../../../src/store/gc/retaining-store.js';
import { type HistoryOperation, isLinearizable, type RegisterOperation } from '../../sim/linearizability.js';
import { smallRunSizes } from '../bucket/bucket-nodes.js';
import { FaultyObjectStore, type ObjectFaults } from '../bucket/faulty-object-store.js';
import { MemoryObjectStore } from '../bucket/memory-object-store.js';
import { FaultFileSystem } from '../disk/fault-file-system.js';
import { openMemoryKv } from '../servers/retained.js';
import { MemoryIndex } from '../stores/memory-index.js';
import { noRetentionHooks, noWriteHooks } from '../stores/no-hooks.js';
import { trusted } from '../stores/trusted.js';
import { TurnClock } from '../time/turn-clock.js';
import { killedWork } from './killed-work.js';
import type { SeededRandom } from './random.js';
import { ConvertingNode } from './simulated-conversions.js';
import type { NamingNode } from './simulated-names.js';

/**
 * Bugs that the simulation must detect. Commits by expired sessions are not among them: they do harm only if they name
 * an object that was just deleted, which few runs produce. `session-changes.unit.test.ts` covers them.
 */
export type PlantedBug =
  | 'the head of the commit log is never read'
  | 'a node never sees its session expire'
  | 'changes are made twice'
  | 'deletes do not wait for votes'
  | 'objects are deleted immediately'
  | 'all deletions are forgotten'
  | 'clients of other nodes hold nothing'
  | 'roots are stored in any epoch';

interface Faults extends ObjectFaults {
  readonly lost: number;
}

const calm: Faults = {
  usualMilliseconds: 30,
  slowMilliseconds: 30,
  lateMilliseconds: 0,
  slow: 0,
  refused: 0,
  responseLost: 0,
  late: 0,
  repeated: 0,
  lost: 0,
};

/** The state that survives a clean restart. */
interface Machine {
  readonly fs: FaultFileSystem;
  index: MemoryIndex | undefined;
}

interface Process {
  readonly machine: Machine;
  isKilled: boolean;
  /** Notifies clients that their calls will never return. */
  onKilled: () => void;
  /** A frozen process does nothing until this resolves. */
  thawed: Promise<void>;
  isFrozen: boolean;
  store: BucketStore | undefined;
  node: (NamingNode & { readonly killed: Promise<void>; readonly converting: ConvertingNode }) | undefined;
}

interface Blob {
  readonly bytes: Uint8Array;
  readonly digest: Digest;
  readonly history: HistoryOperation[];
}

const operationsMax = 40;
const noBytes = new Uint8Array(0);

export class SimulatedBucket {
  readonly clock = new TurnClock(5);
  readonly errors: unknown[] = [];
  readonly agreesOnOrders = true;
  isOver = false;
  readonly #random: SeededRandom;
  readonly #bug: PlantedBug | undefined;
  readonly #objects = new Map<string, Uint8Array>();
  readonly #blobs: readonly Blob[];
  #processes: Process[] = [];
  #faults = calm;
  #kv!: KvStore;
  #sequence = 0;

  /** Some of the default blobs are too large to be read on open. */
  constructor(
    random: SeededRandom,
    bug?: PlantedBug,
    blobs: readonly Uint8Array[] = [100, 101, 102, 200_000, 300_000].map((size) => random.bytes(size)),
  ) {
    this.#random = random;
    this.#bug = bug;
    this.#blobs = blobs.map((bytes) => ({ bytes, digest: digestBlob(bytes), history: [] }));
  }

  /** The blobs that the clients use. */
  get digests(): Digest[] {
    return this.#blobs.map(({ digest }) => digest);
  }

  async open(count: number, isCalm = this.#random.chance(0.2)): Promise<void> {
    this.#kv = await openMemoryKv();
    this.#processes = Array.from({ length: count }, () => this.#start());
    await this.until('all nodes to begin', () => this.#processes.every(({ store }) => store !== undefined));
    const chance = () => this.#random.below(50) / 1000;
    if (isCalm) return;
    this.#faults = {
      usualMilliseconds: 30,
      slowMilliseconds: 4000,
      lateMilliseconds: 20_000,
      slow: chance(),
      refused: chance(),
      responseLost: chance(),
      late: chance(),
      repeated: chance(),
      lost: chance(),
    };
  }

  #start(machine: Machine = { fs: new FaultFileSystem(), index: undefined }): Process {
    const process: Process = {
      machine,
      onKilled: () => {},
      isKilled: false,
      thawed: Promise.resolve(),
      isFrozen: false,
      store: undefined,
      node: undefined,
    };
    this.#run(process).catch((error: unknown) => {
      if (!process.isKilled) this.errors.push(error);
    });
    return process;
  }

  async #run(process: Process): Promise<void> {
    const simulation = this;
    const kv = this.#kvOf(process);
    const random = this.#random;
    const clock = this.#clockOf();
    const faulty = new FaultyObjectStore({
      random,
      clock: this.clock,
      inner: new MemoryObjectStore(this.#objects),
      get faults() {
        return simulation.#faults;
      },
    });
    if (this.#bug === 'all deletions are forgotten') {
      const get = faulty.get.bind(faulty);
      // Every object's table of contents appears empty.
      faulty.get = async (name, range, options) =>
        range?.end === bucketContentsReadBytes
          ? encodeLogObject(name, { revision: 0, replaces: [] }, []).bytes
          : get(name, range, options);
    }
    let retaining: RetainingStore | undefined;
    const open = () =>
      openBucketStore({
        kv,
        clock,
        random,
        nodeName: 'node',
        isMetadataShared: true,
        fs: process.machine.fs,
        directory: '/disk',
        objects: this.#through(process, faulty),
        index: indexOf(process.machine),
        cacheBytesMax: 0,
        indexMemoryBytes: 2 ** 20,
        maintenanceIntervalMilliseconds: 2000,
        recordlessMin: 3,
        // With an odd seed, new nodes load their index lazily.
        runSizes: this.#bug === undefined && random.seed % 2 === 1 ? smallRunSizes : undefined,
        use: undefined,
        compressesChunks: true,
        findHeld: async (hashes, areStandalone) =>
          this.#bug === 'clients of other nodes hold nothing'
            ? []
            : ((await retaining?.findHeld(hashes, areStandalone)) ?? []),
        report: (_level, _message, details) => {
          const { err } = details as { err?: unknown };
          if (err !== undefined && !(err instanceof CairnError)) this.errors.push(err);
        },
      });
    let store: BucketStore | undefined;
    while (store === undefined) {
      // Restart on failure, as a supervisor would.
      store = await open().catch((error: unknown) => {
        if (errorCode(error) !== 'unavailable') throw error;
        return undefined;
      });
    }
    const shared = shareHolds(64);
    const holds = new Holds(shared, () => {});
    retaining = new RetainingStore({
      ...noRetentionHooks,
      trust: trusted,
      store: new LeasingStore({ store, leases: undefined, holds: shared }),
      reachability: new Reachability({ kv, clock, kinds: [pinRoots(store), claimRoots({ store, kv })] }),
      clock,
      holds,
      kv,
      shared: () => store,
    });
    const killed = new Promise<void>((resolve) => {
      process.onKilled = resolve;
    });
    const pins = new Pins({ ...noWriteHooks, store, retention: retaining, kv, clock });
    process.node = { retaining, holds, killed, pins, converting: new ConvertingNode(store, retaining, kv) };
    process.store = store;
  }

  #clockOf(): Clock {
    if (this.#bug !== 'a node never sees its session expire') return this.clock;
    // Metadata leases are measured only by the monotonic clock.
    return {
      now: this.clock.now,
      after: (milliseconds, callback) => this.clock.after(milliseconds, callback),
      monotonic: () => 0,
    };
  }

  /** Blocks a call while its process is frozen, and forever if it was killed. */
  async #live(process: Process): Promise<void> {
    do await process.thawed;
    while (process.isFrozen);
    killedWork.exists ||= process.isKilled;
    if (process.isKilled) await new Promise(() => {});
  }

  #through<T extends object>(process: Process, target: T): T {
    return new Proxy(target, {
      get: (_, name) => {
        const method = (target as Record<PropertyKey, (...args: unknown[]) => unknown>)[name]!;
        if (name === 'list') return method.bind(target);
        return async (...args: unknown[]) => {
          await this.#live(process);
          try {
            return await method.apply(target, args);
          } finally {
            await this.#live(process);
          }
        };
      },
    });
  }

  #kvOf(process: Process): KvStore {
    const lose = () => this.#random.chance(this.#faults.lost);
    const unavailable = () => new CairnError('unavailable', 'the metadata store does not respond');
    const passTime = async () => {
      const isSlow = this.#random.chance(this.#faults.slow);
      await sleep(this.clock, isSlow ? this.#random.between(0, 3000) : this.#random.below(4));
      await this.#live(process);
    };
    const read = async <T>(work: () => Promise<T>): Promise<T> => {
      await passTime();
      if (lose()) throw unavailable();
      const result = await work();
      await passTime();
      return result;
    };
    const kv = this.#kv;
    const simulation = this;
    return {
      get: (key, options) =>
        read(async () => {
          const isHead = keyName(key) === keyName(headKey);
          if (isHead && this.#bug === 'the head of the commit log is never read') return undefined;
          return kv.get(key, options);
        }),
      range: (range, options) =>
        read(async () => {
          const page = await kv.range(range, options);
          if (this.#bug !== 'objects are deleted immediately' || keyName(range.start) !== beatPrefix) return page;
          return { ...page, items: page.items.map((item) => ({ ...item, value: encodeNumber(2 ** 40) })) };
        }),
      count: (range, options) => read(() => kv.count(range, options)),
      txn: async (given) => {
        await passTime();
        const txn = await this.#withBug(given);
        if (lose()) {
          const late = this.#random.between(0, 15_000);
          if (this.#random.chance(0.5)) this.clock.after(late, () => void kv.txn(txn).catch(() => {}));
          throw unavailable();
        }
        const result = await kv.txn(txn);
        await passTime();
        if (lose()) throw unavailable();
        return result;
      },
      async *watch(range, options): AsyncGenerator<never, never> {
        for await (const batch of kv.watch(range, options)) {
          await passTime();
          yield batch as never;
          if (simulation.#random.chance(simulation.#faults.lost / 10)) throw unavailable();
        }
        throw unavailable();
      },
      compact: (revision) => kv.compact(revision),
      status: () => kv.status(),
      close: async () => {},
    };
  }

  async #withBug(txn: Txn): Promise<Txn> {
    if (this.#bug === 'changes are made twice') {
      return { ...txn, compares: txn.compares?.filter(({ key }) => !keyName(key).includes('bucket/last/')) };
    }
    if (this.#bug === 'roots are stored in any epoch') {
      return { ...txn, compares: txn.compares?.filter(({ key }) => keyName(key) !== 'retain/epoch') };
    }
    const removal = txn.success.find((change) => change.kind === 'put' && keyName(change.key).includes('order/leave/'));
    if (this.#bug !== 'deletes do not wait for votes' || removal?.kind !== 'put') return txn;
    const id = keyName(removal.key).slice(`${commitLogPrefix}leave/`.length);
    const { items } = await this.#kv.range(prefixRange(textKey(`${commitLogPrefix}session/`)));
    const sessions = items.map(({ key }) => keyName(key).slice(`${commitLogPrefix}session/`.length));
    const consents = sessions.map((session) => ({ kind: 'put', key: voteKey(id, session), value: noBytes }) as const);
    return { ...txn, success: [...txn.success, ...consents] };
  }

  /** A random node that is serving, or was until just now. */
  anyNode(): NamingNode {
    return this.#random.pick(this.#processes.flatMap(({ node }) => node ?? []));
  }

  convertingNodes(): { readonly node: ConvertingNode; readonly killed: Promise<void> }[] {
    return this.#processes.flatMap(({ node }) => (node ? [{ node: node.converting, killed: node.killed }] : []));
  }

  #anyStore(): BlobStore {
    return this.#random.pick(this.#processes.flatMap(({ store }) => store ?? []));
  }

  async until(what: string, isTrue: () => boolean | Promise<boolean>): Promise<void> {
    const end = this.clock.monotonic() + 600_000;
    while (!(await isTrue())) {
      if (this.errors.length > 0) throw this.errors[0];
      if (this.clock.monotonic() > end) throw new Error(`timed out waiting for ${what}`);
      await sleep(this.clock, 100);
    }
  }

  async client(): Promise<void> {
    while (!this.isOver) {
      await sleep(this.clock, this.#random.between(0, 1500));
      const blob = this.#random.pick(this.#blobs);
      if (blob.history.length < operationsMax) await this.#use(blob, this.#anyStore());
    }
  }

  async #use({ digest, bytes, history }: Blob, store: BlobStore): Promise<void> {
    const what = this.#random.below(10);
    const called = ++this.#sequence;
    const record = (operation: RegisterOperation, returned?: number) => history.push({ operation, called, returned });
    const change: RegisterOperation | undefined =
      what < 3 ? { kind: 'write', value: 1 } : what < 5 ? { kind: 'write', value: undefined } : undefined;
    const work = async (): Promise<boolean> => {
      if (what < 3) await store.write(bytes, { expect: digest });
      else if (what < 5) await store.delete([digest.hash]);
      else if (what < 8) return (await store.stat([digest.hash], { intent: 'keep' }))[0] !== undefined;
      else return this.#isReadable(store, digest, bytes);
      return true;
    };
    const timeout = sleep(this.clock, 60_000).then(() => Promise.reject(new CairnError('timeout', 'no response')));
    timeout.catch(() => {});
    try {
      const isThere = await Promise.race([work(), timeout]);
      // A partitioned node may still read a blob that other nodes have deleted.
      const isCertain = what < 8 || !isThere;
      if (isCertain) record(change ?? { kind: 'read', value: isThere ? 1 : undefined }, ++this.#sequence);
    } catch (error) {
      if (!['unavailable', 'timeout'].includes(errorCode(error))) throw error;
      if (change !== undefined) record(change);
    }
  }

  async #isReadable(store: BlobStore, { hash }: Digest, bytes: Uint8Array): Promise<boolean> {
    const handle = await store.open(hash);
    if (handle === undefined) return false;
    try {
      await sleep(this.clock, this.#random.chance(0.2) ? this.#random.between(0, 6000) : 0);
      const pieces: Uint8Array[] = [];
      for await (const piece of blobPieces(handle)) pieces.push(piece);
      if (!Buffer.concat(pieces).equals(bytes)) throw new Error(`${hashHex(hash)} has other bytes`);
      return true;
    } finally {
      await handle.close();
    }
  }

  /** Kills and freezes processes for the given time. */
  async nemesis(milliseconds: number): Promise<void> {
    const end = this.clock.monotonic() + milliseconds;
    while (this.clock.monotonic() < end) {
      await sleep(this.clock, this.#random.between(2000, 15_000));
      const at = this.#random.below(this.#processes.length);
      const process = this.#processes[at]!;
      const what = this.#random.below(4);
      if (what < 2) {
        const { store } = process;
        if (what === 0) {
          process.store = undefined;
          process.node = undefined;
          await store?.close();
        }
        process.isKilled = true;
        process.onKilled();
        this.#processes[at] = this.#start(what === 0 ? process.machine : undefined);
        await this.until('a new node to begin', () => this.#processes[at]!.store !== undefined);
      } else {
        process.isFrozen = true;
        let thaw = () => {};
        process.thawed = new Promise((resolve) => {
          thaw = resolve;
        });
        await sleep(this.clock, this.#random.between(0, this.#random.chance(0.3) ? 100_000 : 40_000));
        process.isFrozen = false;
        thaw();
      }
    }
    this.isOver = true;
  }

  async peace(milliseconds: number): Promise<void> {
    await sleep(this.clock, milliseconds);
    this.isOver = true;
  }

  /** Stops injecting faults and checks the invariants. */
  async check(): Promise<void> {
    this.#faults = calm;
    // Let late requests arrive.
    await sleep(this.clock, 70_000);
    this.#processes.push(this.#start());
    await this.until('a new node to begin', () => this.#processes.at(-1)!.store !== undefined);
    const lists = await Promise.all(this.#processes.map(({ store }) => this.#contentOf(store!)));
    if (new Set(lists).size > 1) throw new Error(`the nodes have different blobs: ${lists.join(' / ')}`);
    for (const { digest, history } of this.#blobs) {
      if (isLinearizable(history)) continue;
      const lines = history.map(({ operation, called, returned = '?' }) => {
        const value = 'value' in operation && operation.value ? 'there' : 'gone';
        return `${called}–${returned} ${operation.kind} ${value}`;
      });
      throw new Error(`no order explains what was said of ${hashHex(digest.hash)}:\n${lines.join('\n')}`);
    }
    if (this.errors.length > 0) throw this.errors[0];
  }

  async #contentOf(store: BlobStore): Promise<string> {
    const there: string[] = [];
    for (const { digest, bytes } of this.#blobs) {
      const [stat] = await store.stat([digest.hash], { intent: 'keep' });
      const isReadable = await this.#isReadable(store, digest, bytes);
      if (isReadable !== (stat !== undefined)) throw new Error(`${hashHex(digest.hash)} is there, and cannot be read`);
      if (isReadable) there.push(hashHex(digest.hash).slice(0, 4));
    }
    return there.join();
  }

  async close(): Promise<void> {
    this.isOver = true;
    for (const process of this.#processes) process.isKilled = true;
    this.clock.stop();
    await this.#kv.close();
  }
}

function indexOf(machine: Machine): IndexHome {
  return {
    async open() {
      machine.index = machine.index?.reopen() ?? new MemoryIndex();
      return machine.index;
    },
    async destroy() {
      machine.index = undefined;
    },
  };
}
