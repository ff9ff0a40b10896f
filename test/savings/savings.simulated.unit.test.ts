// Deterministic simulation of one server with chunk sharing. Conversions and releases of claims race with clients, files
// that have the same chunks, GC and eviction, and the machine crashes. Besides the invariants of `sharing-clients.ts`,
// no blob is ever marked as damaged, and nothing remains once everything is deleted.

import { describe, expect, it } from 'vitest';
import { sleep } from '../../src/base/clock.js';
import { errorCode } from '../../src/base/errors.js';
import { crashDisk, emptyDisk } from '../fault/machine.js';
import { slowFileSystem } from '../fault/slow-file-system.js';
import { ForgetfulRowDb } from '../support/metadata/forgetful-row-db.js';
import { bytesOf } from '../support/servers/file-service.js';
import { memoryStorage } from '../support/servers/retained.js';
import { listClaims, openSavingServer, type SavingServer } from '../support/servers/saving-server.js';
import { findPlantedBug } from '../support/simulation/find-planted-bug.js';
import { itRandom, roundsFor } from '../support/simulation/it-random.js';
import { killedWork } from '../support/simulation/killed-work.js';
import { type SeededRandom, seededRandom } from '../support/simulation/random.js';
import { watchAssertions } from '../support/simulation/watch-assertions.js';
import { TurnClock } from '../support/time/turn-clock.js';
import { parts, SharingClients } from './sharing-clients.js';

watchAssertions();

type PlantedBug = 'readers are not counted' | 'chunks are not held' | 'claims are never released';

const cache = { bytesMax: 500_000, keepSeconds: 2 };

class SavingLife {
  readonly #clock = new TurnClock(10);
  readonly #storage = memoryStorage();
  readonly #cache: typeof cache | undefined;
  readonly clients: SharingClients;
  /** The content of each file, by id. */
  readonly #files = new Map<string, Uint8Array>();
  #disk = emptyDisk(1);
  #rows = new ForgetfulRowDb();
  #namesCount = 0;

  constructor(
    private readonly random: SeededRandom,
    private readonly bug?: PlantedBug,
    hasFirstEdits = false,
  ) {
    this.#cache = random.chance(0.5) ? { ...cache, ...(hasFirstEdits && { bytesMax: 1_200_000 }) } : undefined;
    const keepMilliseconds = 1000 * (this.#cache?.keepSeconds ?? Number.POSITIVE_INFINITY);
    const world = {
      clock: this.#clock,
      keepMilliseconds,
      readsAfterDelete: true,
      deletesAreFinal: true,
      hasFirstEdits,
    };
    this.clients = new SharingClients(world, random);
  }

  async run(): Promise<void> {
    try {
      for (let lives = 0; lives < 2; lives++) await this.#live();
      const server = await this.#start();
      await this.#check(server);
      await this.#deleteAll(server);
      await server.close();
    } catch (error) {
      // The server is left in the middle of its work.
      killedWork.exists = true;
      throw error;
    } finally {
      this.#clock.stop();
    }
  }

  async #start(): Promise<SavingServer> {
    const random = seededRandom(this.random.below(1e9));
    const server = await openSavingServer({
      disk: this.#disk,
      rows: this.#rows,
      storage: this.#storage,
      clock: this.#clock,
      random,
      cache: this.#cache,
      settings: { coldAfterSeconds: 3 },
      storeOptions: {
        fs: slowFileSystem(this.#disk.fs, random),
        maintenanceIntervalMilliseconds: 1000,
        indexMemoryBytes: random.pick([0, 2 ** 24]),
      },
    });
    const { local, store, savings } = server;
    if (this.bug === 'readers are not counted') Object.assign(local.encodings.uses, { hasReaders: () => false });
    if (this.bug === 'chunks are not held') store.hold = () => () => {};
    if (this.bug === 'claims are never released') savings.claims.release = async () => true;
    return server;
  }

  /** Ends with a crash, often in the middle of a disk operation. */
  async #live(): Promise<void> {
    const { fs } = this.#disk;
    const rows = this.#rows;
    const server = await this.#start();
    await this.#check(server);
    const crashAt = fs.operations + this.random.below(500);
    fs.inject = ({ number }) => {
      if (number !== crashAt) return undefined;
      rows.failAfter(0);
      return 'crash';
    };
    await Promise.all([1, 2, 3, 4].map(() => this.#act(server)));
    if (!fs.crashed) {
      expect(server.failures.filter((error) => !this.#isRefusal(error))).toEqual([]);
      expect(server.local.damagedCount).toBe(0);
    }
    fs.stop();
    this.#disk = crashDisk(this.#disk, this.random.below(1e9));
    this.#rows = await rows.crash(this.random);
    await server.close().catch(() => {});
  }

  #isRefusal(error: unknown): boolean {
    return this.#cache !== undefined && errorCode(error) === 'no_space';
  }

  async #act(server: SavingServer): Promise<void> {
    const { fs } = server.disk;
    for (let step = 0; step < 20 && !fs.crashed; step++) {
      const dice = this.random.below(10);
      try {
        if (dice < 2) await server.collector.collectAll();
        else if (dice < 3) await this.#changeFiles(server);
        else await this.clients.step(server, () => !fs.crashed);
      } catch (error) {
        if (!fs.crashed && !this.#isRefusal(error)) throw error;
      }
      await sleep(this.#clock, this.random.pick([0, 0, 50, 1000]));
    }
  }

  async #changeFiles({ files, disk }: SavingServer): Promise<void> {
    const [oldest] = this.#files.keys();
    if (oldest !== undefined && this.random.chance(0.5)) {
      this.#files.delete(oldest);
      await files.delete(oldest);
      return;
    }
    const bytes = this.random.pick(parts);
    const { fileId } = await files.upload(`file ${this.#namesCount++}`, bytes);
    if (!disk.fs.crashed) this.#files.set(fileId, bytes);
  }

  async #check(server: SavingServer): Promise<void> {
    await this.clients.checkAll(server);
    for (const [fileId, bytes] of this.#files) {
      expect(await bytesOf((await server.files.open(fileId)).bytes())).toEqual(Buffer.from(bytes));
    }
  }

  /** The background tasks alone must free everything. */
  async #deleteAll({ store, files, collector, kv, disk }: SavingServer): Promise<void> {
    await collector.collectAll();
    await store.delete(this.clients.blobs.map(({ digest }) => digest.hash));
    for (const { fileId } of (await files.list({ pageSize: 100 })).items) await files.delete(fileId);
    await sleep(this.#clock, 10_000);
    const { blobs } = await store.usage();
    const left = blobs + (await listClaims(kv)).length + disk.fs.paths().filter((it) => /large|temp/.test(it)).length;
    if (left > 0) throw new Error(`${left} blobs, claims and files remain`);
  }
}

for (const [title, hasFirstEdits, wanted] of [
  ['loses no blob to conversions, GC, eviction or crashes, and frees all chunks', false, ['compressed', 'chunked']],
  ['does the same while first edits convert their base', true, ['converted base']],
] as const) {
  const forms = new Set<string | undefined>();
  itRandom(
    title,
    roundsFor({ usual: 4, all: 12 }),
    async (random) => {
      const life = new SavingLife(random, undefined, hasFirstEdits);
      await life.run();
      for (const form of life.clients.forms) forms.add(form);
    },
    () => expect([...forms]).toEqual(expect.arrayContaining([...wanted])),
  );
}

describe('a planted bug is found', () => {
  it.each<{ bug: PlantedBug; seed: number; symptom: RegExp }>([
    { bug: 'readers are not counted', seed: 28, symptom: /is damaged/ },
    { bug: 'chunks are not held', seed: 4, symptom: /is missing|was deleted/ },
    { bug: 'claims are never released', seed: 2, symptom: /remain/ },
  ])('$bug', async ({ bug, seed, symptom }) => {
    expect(String(await findPlantedBug(seed, (random) => new SavingLife(random, bug).run()))).toMatch(symptom);
  });
});
