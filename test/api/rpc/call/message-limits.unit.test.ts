import { gzipSync } from 'node:zlib';
import { expect, it } from 'vitest';
import { MessageCost } from '../../../../src/api/rpc/call/message-limits.js';
import { returnBuffer, takeBuffer } from '../../../../src/base/node/buffers.js';
import { mib } from '../../../../src/base/units.js';
import { seededRandom } from '../../../support/simulation/random.js';

it('leaves zlib no buffer that the end of the call returns to the pool', async () => {
  const content = seededRandom(1).bytes(mib);
  const compressed = gzipSync(content);
  const pooled = takeBuffer(compressed.length);
  pooled.set(compressed);
  const cost = new MessageCost(
    { bytesMax: mib, fieldsCountMax: 1 },
    { reserve: (_stage, bytes) => bytes, take() {}, give() {} },
  );
  const decompressing = cost.decompress(pooled, 'gzip');
  returnBuffer(pooled);
  expect(Buffer.compare(await decompressing, content)).toBe(0);
});
