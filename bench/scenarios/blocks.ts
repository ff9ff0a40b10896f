// Compares blocks of numbered files with plain blobs of the same size. The client is this process.

import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import type { Digest } from '../../src/base/digest.js';
import { connect } from '../../src/client/client.js';
import { concurrently, type Scenario } from '../harness.js';
import { openCairn } from '../servers.js';

const blockBytes = 64 * 1024;

/** Returns two scenarios that share a server. The second closes it. */
export async function blocksAndBlobs(directory: string, count: number): Promise<Scenario[]> {
  const server = await openCairn(join(directory, 'served'));
  const client = connect(server.url);
  const files = await client.blocks();
  let blocks: Uint8Array[] = [];
  let digests: Digest[] = [];
  let ino = Date.now();
  const prepare = async () => {
    const bytes = randomBytes(blockBytes * count);
    blocks = Array.from({ length: count }, (_, i) => bytes.subarray(i * blockBytes, (i + 1) * blockBytes));
  };
  const common = { unit: 'blocks', baselineCount: 1 };
  return [
    {
      ...common,
      title: `Blocks of ${blockBytes / 1024} KiB: durable writes`,
      about:
        'A version of a numbered file is stored with all its blocks by one call; blobs are stored with 8 calls in flight.',
      subjects: [
        {
          name: 'blobs',
          server,
          prepare,
          async run() {
            digests = [];
            await concurrently(8, count, async (at) => {
              digests[at] = (await client.put(blocks[at]!)).digest;
            });
            return count;
          },
        },
        {
          name: 'StreamWrite',
          server,
          prepare,
          async run() {
            await files.append(++ino, blocks);
            return count;
          },
        },
      ],
      close: async () => {},
    },
    {
      ...common,
      title: `Blocks of ${blockBytes / 1024} KiB: reads`,
      subjects: [
        {
          name: 'blobs',
          server,
          async run() {
            await concurrently(8, count, async (at) => {
              for await (const _ of client.get(digests[at]!));
            });
            return count;
          },
        },
        {
          name: 'StreamRead',
          server,
          async run() {
            for await (const _ of files.read(ino));
            return count;
          },
        },
      ],
      close: async () => {
        client.close();
        await server.close();
      },
    },
  ];
}
