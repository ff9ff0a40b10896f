import { expect, it } from 'vitest';
import { type BlobUse, noUse } from '../../../../src/store/bucket/delete/blob-use.js';
import { BucketNodes } from '../../../support/bucket/bucket-nodes.js';

it('hands leases over to the other nodes, except from a node without clients', async () => {
  const nodes = await BucketNodes.open();
  try {
    const events: string[] = [];
    const use: BlobUse = {
      ...noUse,
      begin: async (_, others) => void events.push(others.length > 0 ? 'known' : 'unknown'),
      onNodeGone() {
        events.push('gone');
        return {
          isUnknown: () => true,
          inherit: (left) => void events.push(Buffer.from(left).toString()),
          onResumed() {},
        };
      },
    };
    await nodes.start({ use });
    expect(events.splice(0)).toEqual(['unknown']);
    const others = [
      await nodes.start({ use: noUse, isGuest: true }),
      await nodes.start({ use: noUse }),
      await nodes.start({ use: { ...noUse, leave: () => Buffer.from('all of this') } }),
    ];
    for (const other of others) await other.close();
    await expect.poll(() => events).toEqual(['gone', 'gone', 'all of this']);
    await nodes.start({ use });
    expect(events.at(-1)).toBe('known');
  } finally {
    await nodes.close();
  }
});
