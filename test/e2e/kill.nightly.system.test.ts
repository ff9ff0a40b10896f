// Repeatedly kills a busy server with `kill -9` at random times, on a real disk. After each restart, every acknowledged
// write reads back byte for byte, and every acknowledged delete still holds.

import { once } from 'node:events';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'vitest';
import { type Digest, formatHash, hashHex } from '../../src/base/digest.js';
import { type CairnClient, connect } from '../../src/client/client.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { Ledger, type Presence } from '../fault/ledger.js';
import { type CairnServerProcess, startCairnServer } from '../support/processes/cairn-process.js';
import { ask } from '../support/protocols/http-client.js';
import { itRandom } from '../support/simulation/it-random.js';
import { type SeededRandom, seededRandom } from '../support/simulation/random.js';

const kills = 4;
const clientCount = 8;
const sizes = [1, 700, 4096, 30_000, 65_536, 65_537, 300_000];

interface TestBlob {
  readonly digest: Digest;
  readonly bytes: Uint8Array;
}

const blobs: readonly TestBlob[] = Array.from({ length: 70 }, (_, i) => {
  const bytes = seededRandom(i + 1).bytes(sizes[i % sizes.length]! + i);
  return { bytes, digest: digestBlob(bytes) };
});

/** Counts acknowledgements, so that a run without any cannot pass. */
const acked = { writes: 0, deletes: 0 };

async function writeOne(client: CairnClient, url: string, { bytes, digest }: TestBlob, overHttp: boolean) {
  if (!overHttp) return void (await client.put(bytes, { expect: digest }));
  const { status } = await ask('h1', `${url}/blobs/${hashHex(digest.hash)}`, { method: 'PUT', body: bytes });
  if (status !== 200 && status !== 201) throw new Error(`PUT returned ${status}`);
}

async function deleteOne(client: CairnClient, url: string, { digest }: TestBlob, overHttp: boolean) {
  if (!overHttp) return void (await client.delete([digest.hash]));
  const { status } = await ask('h1', `${url}/blobs/${hashHex(digest.hash)}`, { method: 'DELETE' });
  if (status !== 204 && status !== 404) throw new Error(`DELETE returned ${status}`);
}

/** Writes, deletes and lists until the server is gone. Only then may a call fail. */
async function keepBusy(server: CairnServerProcess, ledger: Ledger, random: SeededRandom): Promise<void> {
  const client = connect(server.url);
  const isDead = () => server.child.killed;
  const attempt = async (index: number, effect: Presence) => {
    const end = ledger.begin(index, effect);
    const overHttp = random.chance(0.4);
    try {
      const change = effect === 'present' ? writeOne : deleteOne;
      await change(client, server.url, blobs[index]!, overHttp);
      end('acknowledged');
      acked[effect === 'present' ? 'writes' : 'deletes']++;
    } catch (error) {
      end('refused');
      if (!isDead()) throw error;
    }
  };
  try {
    while (!isDead()) {
      const dice = random.below(100);
      if (dice < 60) await attempt(random.below(blobs.length), 'present');
      else if (dice < 95) await attempt(random.below(blobs.length), 'absent');
      // Listing flushes the index, so recovery may start in the middle of the log.
      else await listAll(client).catch((error: unknown) => expect(isDead(), String(error)).toBe(true));
    }
  } finally {
    client.close();
  }
}

async function listAll(client: CairnClient): Promise<string[]> {
  const names: string[] = [];
  for await (const { hash, size } of client.list()) names.push(`${formatHash(hash)} ${size}`);
  return names;
}

/** Checks the stored blobs against the ledger, and returns which are present. */
async function examine(url: string, data: string, ledger: Ledger, label: string): Promise<Presence[]> {
  const client = connect(url);
  try {
    const read = await client.readBatch(blobs.map(({ digest }) => digest));
    const found = read.map((bytes): Presence => (bytes === undefined ? 'absent' : 'present'));
    const allowed = ledger.afterCrash();
    const wrong = blobs.flatMap(({ bytes }, i) => {
      if (allowed[i] !== 'either' && allowed[i] !== found[i]) return [`blob ${i} is ${found[i]}`];
      return read[i] !== undefined && Buffer.compare(read[i], bytes) !== 0 ? [`blob ${i} is another`] : [];
    });
    expect(wrong, label).toEqual([]);
    const there = blobs.filter((_, i) => found[i] === 'present').map(({ digest }) => digest);
    const names = there.map(({ hash, size }) => `${formatHash(hash)} ${size}`);
    expect(await listAll(client), label).toEqual(names.sort());
    await expectFiles(data, there, label);
    return found;
  } finally {
    client.close();
  }
}

/** Checks that there are no orphaned files. */
async function expectFiles(data: string, there: readonly Digest[], label: string): Promise<void> {
  expect(await readdir(join(data, 'temp')), label).toEqual([]);
  const entries = await readdir(join(data, 'large'), { recursive: true }).catch(() => []);
  const files = entries.flatMap((name) => (name.length > 3 ? [name.slice(3, 67)] : []));
  const large = there.filter(({ size }) => size > 65_536).map(({ hash }) => hashHex(hash));
  expect(files.sort(), label).toEqual(large.sort());
}

itRandom(
  'kill -9 loses no acknowledged write and resurrects no deleted blob',
  1,
  async (random) => {
    const directory = await mkdtemp(join(tmpdir(), 'cairn-kill-'));
    const data = join(directory, 'data');
    let running: CairnServerProcess | undefined;
    let found: readonly Presence[] = blobs.map(() => 'absent');
    try {
      for (let kill = 0; kill < kills; kill++) {
        const ledger = new Ledger('disk', found);
        const server = await startCairnServer(['--data', data], { ownProcess: true });
        running = server;
        const exited = once(server.child, 'exit');
        const clients = Array.from({ length: clientCount }, () =>
          keepBusy(server, ledger, seededRandom(random.below(2 ** 31))),
        );
        // Waits for a number of acknowledgements, however long they take. The kill does not always coincide with one.
        const enough = acked.writes + random.between(10, 60);
        while (acked.writes < enough) await sleep(2);
        await sleep(random.below(20));
        server.child.kill('SIGKILL');
        await Promise.all([...clients, exited]);

        const again = await startCairnServer(['--data', data], { ownProcess: true });
        running = again;
        found = await examine(again.url, data, ledger, `kill ${kill}`);
        // Every other round also kills the idle server that was just checked.
        await again.stop(random.chance(0.5) ? 'SIGKILL' : 'SIGTERM');
      }
    } finally {
      await running?.stop('SIGKILL');
      await rm(directory, { recursive: true, force: true });
    }
  },
  () => {
    expect(acked.deletes).toBeGreaterThan(0);
  },
);
