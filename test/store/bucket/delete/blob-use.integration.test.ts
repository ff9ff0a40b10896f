import { expect, it } from 'vitest';
import { type BlobUse, noUse } from '../../../../src/store/bucket/delete/blob-use.js';
import { BucketNodes } from '../../../support/bucket-nodes.js';

it('leaves what clients count on to the other nodes, and asks nobody who had none', async () => {
  const nodes = await BucketNodes.open();
  try {
    const told: string[] = [];
    const use: BlobUse = {
      ...noUse,
      begin: (isKnown) => void told.push(isKnown ? 'known' : 'unknown'),
      onNodeGone() {
        told.push('gone');
        return (left) => void told.push(Buffer.from(left).toString());
      },
    };
    await nodes.start({ use });
    expect(told.splice(0)).toEqual(['unknown']);
    const others = [
      await nodes.start({ use: noUse, isGuest: true }),
      await nodes.start({ use: noUse }),
      await nodes.start({ use: { ...noUse, leave: () => Buffer.from('all of this') } }),
    ];
    for (const other of others) await other.close();
    await expect.poll(() => told).toEqual(['gone', 'gone', 'all of this']);
    await nodes.start({ use });
    expect(told.at(-1)).toBe('known');
  } finally {
    await nodes.close();
  }
});
