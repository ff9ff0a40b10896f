import { it } from 'vitest';
import { KvState } from '../../src/meta/kv-state.js';
import { LevelKv } from '../../src/meta/level-kv.js';
import { MemoryRowDb } from '../support/metadata/memory-row-db.js';
import { withinAMinute } from '../support/simulation/hang.js';

it('completes a call whenever it arrives, even just as the previous one completes', async () => {
  const kv = new LevelKv(await KvState.open(new MemoryRowDb()), 'test');
  const put = () => kv.txn({ success: [{ kind: 'put', key: Buffer.from('a'), value: Buffer.from('b') }] });
  // In memory, a transaction takes a few dozen microtasks.
  for (let steps = 0; steps < 200; steps++) {
    const first = put();
    for (let step = 0; step < steps; step++) await undefined;
    await withinAMinute(Promise.all([first, put()]), () => `a call ${steps} steps after another`);
  }
});
