// Runs the client against a real object store through a faulty proxy, and checks that every result is true. Every other
// client has its larger bodies sent as a worker does it.

import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { MessageChannel } from 'node:worker_threads';
import { afterAll, beforeAll, expect } from 'vitest';
import type { ObjectStore } from '../../../../src/lib/object-store/object-store.js';
import { BodySenders, type BodyService, bodyService } from '../../../../src/server/threads/body-senders.js';
import { Channel } from '../../../../src/server/threads/channel.js';
import { objectStores } from '../../../support/bucket/object-stores.js';
import type { Seaweed } from '../../../support/bucket/seaweedfs.js';
import { startFaultyProxy } from '../../../support/network/faulty-proxy.js';
import { describeWith } from '../../../support/runner/shared.js';
import { testDirectory } from '../../../support/servers/tiers.js';
import { itRandom } from '../../../support/simulation/it-random.js';
import { type SeededRandom, seededRandom } from '../../../support/simulation/random.js';

const mib = 1024 * 1024;

for (const { title, needs, found, start } of objectStores) {
  describeWith(`with ${title} behind a faulty proxy`, needs, found, (program) => {
    let server: Seaweed;
    beforeAll(async () => {
      server = await start(program);
    });
    afterAll(() => server?.stop());

    itRandom('returns correct results for puts, gets, lists and deletes', 1, async (random) => {
      const proxy = await startFaultyProxy(server.url, random);
      const store = await server.open(String(random.seed), proxy.url);
      const { port1, port2 } = new MessageChannel();
      new Channel<{ bodies: BodyService }, object>(port1).expose('bodies', bodyService());
      const senders = new BodySenders();
      senders.add(new Channel<object, { bodies: BodyService }>(port2).proxy('bodies'));
      const stores = [store, await server.open(String(random.seed), proxy.url, senders.prepareBody)];
      const directory = await testDirectory();
      proxy.share = 0.03;
      const stored = new Map<string, Uint8Array>();

      const live = async (client: number, store: ObjectStore, random: SeededRandom) => {
        for (let step = 0; step < 25; step++) {
          const name = `${client}/${step}`;
          const size = random.chance(0.04)
            ? random.between(17 * mib, 18 * mib)
            : random.below(random.pick([100, 100_000]));
          const bytes = random.bytes(size);
          if (size > mib) {
            const path = join(directory, String(client));
            await writeFile(path, bytes);
            async function* read(start: number, end: number) {
              for (let at = start; at < end; at += mib) yield bytes.subarray(at, Math.min(end, at + mib));
            }
            await store.putLarge(name, size, read, { path });
            await rm(path);
          } else {
            await store.put(name, [bytes]);
          }
          stored.set(name, bytes);
          const [other, want] = random.pick([...stored].filter(([name]) => name.startsWith(`${client}/`)));
          const start = random.below(want.length + 1);
          const end = start + random.between(1, mib);
          expect(await store.get(other, { start, end })).toEqual(want.slice(start, end));
          if (random.chance(0.2)) {
            await store.delete([other, `${client}/none`]);
            stored.delete(other);
          }
        }
      };
      await Promise.all(
        Array.from({ length: 6 }, (_, client) =>
          live(client, stores[client % 2]!, seededRandom(random.below(2 ** 32))),
        ),
      );

      proxy.share = 0;
      const listed = new Set<string>();
      for await (const { name, sizeBytes } of store.list(''))
        if (stored.get(name)?.length === sizeBytes) listed.add(name);
      expect([...stored.keys()].filter((name) => !listed.has(name))).toEqual([]);
      for (const [name, bytes] of stored) expect(await store.get(name)).toEqual(bytes);
      expect(proxy.happened.size).toBeGreaterThan(5);
      for (const each of stores) await each.close();
      port1.close();
      await proxy.close();
    });
  });
}
