import { it } from 'vitest';
import { KvState } from '../../src/meta/kv-state.js';
import { LevelKv } from '../../src/meta/level-kv.js';
import { MemoryRowDb } from '../../src/meta/memory-row-db.js';
import { withinAMinute } from '../support/hang.js';

it('answers a call whenever it comes, also just as the last one before it was answered', async () => {
  const kv = new LevelKv(await KvState.open(new MemoryRowDb()), 'test');
  const put = () => kv.txn({ success: [{ kind: 'put', key: Buffer.from('a'), value: Buffer.from('b') }] });
  // In memory, a transaction is done after some tens of them.
  for (let steps = 0; steps < 200; steps++) {
    const first = put();
    for (let step = 0; step < steps; step++) await undefined;
    await withinAMinute(Promise.all([first, put()]), () => `a call ${steps} steps after another`);
  }
});
