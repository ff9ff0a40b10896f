// Repeatedly kills a server with `kill -9` while clients write metadata, on a real disk. After each restart, every
// acknowledged write is present at its revision, and the history has no gaps.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'vitest';
import { connect } from '../../src/client/client.js';
import { prefixRange, textKey } from '../../src/meta/keys.js';
import type { KvStore } from '../../src/meta/kv.js';
import { startCairnServer } from '../support/processes/cairn-process.js';
import { itRandom } from '../support/simulation/it-random.js';

const kills = 3;
const clients = 8;
const ours = prefixRange(textKey('k/'));

itRandom('loses no acknowledged write', 1, async (random) => {
  const data = await mkdtemp(join(tmpdir(), 'cairn-metadata-kill-'));
  /** Key → revision at which it was put. Keys are put once. */
  const acked = new Map<string, number>();
  let next = 0;

  async function keepPutting(kv: KvStore): Promise<void> {
    for (;;) {
      const name = `k/${String(next++).padStart(8, '0')}`;
      try {
        const { revision } = await kv.txn({ success: [{ kind: 'put', key: textKey(name), value: textKey(name) }] });
        acked.set(name, revision);
      } catch {
        return;
      }
    }
  }

  try {
    for (let round = 0; round < kills; round++) {
      const server = await startCairnServer(['--data', data]);
      const client = connect(server.url);
      const kv = await client.metadata();
      const found = new Map<string, number>();
      for (let more = true, after: Uint8Array | undefined; more;) {
        const page = await kv.range(ours, { after });
        for (const { key, revision } of page.items) found.set(Buffer.from(key).toString(), revision);
        ({ more } = page);
        after = page.items.at(-1)?.key;
      }
      expect([...acked].filter(([name, revision]) => found.get(name) !== revision)).toEqual([]);
      const { revision } = await kv.range(ours, { limit: 1 });
      expect(await watched(kv, revision)).toEqual([...found.values()].sort((a, b) => a - b));

      const busy = Array.from({ length: clients }, () => keepPutting(kv));
      const before = acked.size;
      while (acked.size === before) await sleep(5);
      await sleep(random.between(0, 150));
      await server.stop('SIGKILL');
      await Promise.all(busy);
      client.close();
    }
    expect(acked.size).toBeGreaterThanOrEqual(kills);
  } finally {
    await rm(data, { recursive: true, force: true });
  }
});

/** The revisions that a watch sees, from the first to the current one. */
async function watched(kv: KvStore, present: number): Promise<number[]> {
  const revisions: number[] = [];
  // Writes a sentinel key that marks the end.
  const { revision: end } = await kv.txn({ success: [{ kind: 'put', key: textKey('k~'), value: textKey('') }] });
  expect(end).toBeGreaterThan(present);
  for await (const batch of kv.watch(prefixRange(textKey('k')), { from: 1 })) {
    if (batch.revision === end) return revisions;
    if (batch.events.some((event) => event.kind === 'put' && Buffer.from(event.item.key).toString() !== 'k~')) {
      revisions.push(batch.revision);
    }
  }
  return revisions;
}
