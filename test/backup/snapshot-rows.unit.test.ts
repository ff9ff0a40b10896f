import { expect } from 'vitest';
import { encodePage, pagesOf } from '../../src/backup/metadata-pages.js';
import { SnapshotRows } from '../../src/backup/snapshot-rows.js';
import { everyKey, textKey } from '../../src/meta/keys.js';
import { openMemoryKv } from '../support/servers/retained.js';
import { itRandom } from '../support/simulation/it-random.js';
import type { SeededRandom } from '../support/simulation/random.js';
import { MemoryStore } from '../support/stores/memory-store.js';

const randomKey = (random: SeededRandom) => textKey(String(random.below(3000)));

itRandom('reads back the rows from which its pages were built', 3, async (random) => {
  const kv = await openMemoryKv();
  for (let i = 0; i < random.between(0, 600); i++) {
    const value = random.bytes(random.chance(0.01) ? 600_000 : random.below(50));
    await kv.txn({ success: [{ kind: 'put', key: randomKey(random), value }] });
  }
  const store = new MemoryStore();
  const pages = [];
  async function* all() {
    let after: Uint8Array | undefined;
    for (let more = true; more;) {
      const page = await kv.range(everyKey, { after });
      yield* page.items;
      after = page.items.at(-1)?.key;
      more = page.more;
    }
  }
  for await (const page of pagesOf(all())) pages.push((await store.write(encodePage(page))).digest);
  const rows = new SnapshotRows(store, pages);
  const plain = ({ items, more }: Awaited<ReturnType<typeof kv.range>>) => ({
    more,
    items: items.map(({ key, value }) => [Buffer.from(key).toString(), Buffer.from(value).toString('latin1')]),
  });
  for (let i = 0; i < 50; i++) {
    const [start, end] = [randomKey(random), randomKey(random)].sort(Buffer.compare) as [Uint8Array, Uint8Array];
    const range = random.chance(0.3) || Buffer.compare(start, end) === 0 ? { start } : { start, end };
    const options = { limit: random.between(1, 400), after: random.chance(0.3) ? randomKey(random) : undefined };
    expect(plain(await rows.range(range, options))).toEqual(plain(await kv.range(range, options)));
  }
  await kv.close();
});
