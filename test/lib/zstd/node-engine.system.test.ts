// The zstd engine of later Nodes exchanges stores with that of Node 20.

import { expect, it } from 'vitest';
import { connect, digestBlob } from '../../../src/client/client.js';
import type { SavedSpace } from '../../../src/client/services/retention-client.js';
import { nodeEngine } from '../../../src/lib/zstd/node-engine.js';
import { textBytes, withInsertion } from '../../support/content/text-bytes.js';
import { runCairn, startCairnServer } from '../../support/processes/cairn-process.js';
import { oldestNode } from '../../support/processes/node-versions.js';
import { describeWith } from '../../support/runner/shared.js';
import { seededRandom } from '../../support/simulation/random.js';
import { withDirectory } from '../../support/stores/local-store.js';

describeWith('a store', 'a Node with zstd, and Node 20', nodeEngine && oldestNode, (oldest) => {
  const random = seededRandom(1);
  const chunked = textBytes(random, 2_500_000);
  const blobs = [textBytes(random, 5000), textBytes(random, 300_000), chunked, withInsertion(chunked, 'an edit')];

  it.each([
    { engine: 'WebAssembly', writer: oldest, reader: process.execPath },
    { engine: 'node:zlib', writer: process.execPath, reader: oldest },
  ])('that $engine has compressed is read by the other engine', ({ writer, reader }) =>
    withDirectory(async (data) => {
      for (const node of [writer, reader]) {
        const { url: server, stop } = await startCairnServer(['--data', data], { node, ownProcess: true });
        const client = connect(server, { compression: 'never' });
        try {
          if (node === writer) {
            for (const bytes of blobs) await client.put(bytes);
            const { space } = JSON.parse((await runCairn(['gc', '--json'], { server })).stdout) as {
              space: SavedSpace;
            };
            // Shared chunks alone would leave more.
            expect(space.storedBytes).toBeLessThan(chunked.length);
          } else {
            for (const bytes of blobs) {
              expect(Buffer.compare(await client.bytes(digestBlob(bytes)), bytes)).toBe(0);
              expect(Buffer.compare(await client.bytes(digestBlob(bytes), { start: 999 }), bytes.subarray(999))).toBe(
                0,
              );
            }
            expect(await runCairn(['scrub', '--now'], { server })).toMatchObject({ code: 0 });
          }
        } finally {
          client.close();
          await stop();
        }
      }
    }),
  );
});
