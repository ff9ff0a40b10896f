// The cost of verified reads: the library's plain range reads, which trust the server, against reads with `verify`.

import { join } from 'node:path';
import { connect } from '../../src/client/connect.js';
import { makeBigBlob } from '../big-blob.js';
import { concurrently, type Effort, type Subject } from '../harness.js';
import { compare } from '../report.js';
import { openCairn } from '../servers.js';

const smallBytes = 64 * 1024;
const readsInFlight = 16;

export async function provenReads(
  directory: string,
  mebibytes: number,
  smallCount: number,
  effort: Effort,
): Promise<string> {
  const blob = makeBigBlob(mebibytes);
  const server = await openCairn(join(directory, 'cairn'));
  const client = connect(server.url);
  await client.put(Buffer.concat(blob.pieces));

  async function read(start: number, length: number, verify: boolean): Promise<void> {
    let received = 0;
    for await (const piece of client.get(blob.digest, { start, length, verify })) received += piece.length;
    if (received !== length) throw new Error(`got ${received} bytes of ${length}`);
  }
  const large = (name: string, verify: boolean): Subject => ({
    name,
    server,
    async run() {
      // Skip one byte, since a plain read of a whole blob is hashed too.
      await read(1, blob.size - 1, verify);
      return mebibytes;
    },
  });
  let fresh = blob.digest;
  const first: Subject = {
    name: 'the first byte with verify',
    server,
    async prepare() {
      fresh = (await client.put(Buffer.concat(makeBigBlob(mebibytes / 4).pieces))).digest;
    },
    async run() {
      for await (const _ of client.get(fresh, { length: 1, verify: true }));
      return mebibytes / 4;
    },
  };
  const small = (name: string, verify: boolean): Subject => ({
    name,
    server,
    async run() {
      await concurrently(readsInFlight, smallCount, (index) =>
        read((index * 7_654_321) % (blob.size - smallBytes), smallBytes, verify),
      );
      return smallCount;
    },
  });
  const shared = { baselineCount: 1, close: async () => {} };
  try {
    return [
      await compare(
        {
          title: `Verified reads: one range of ${mebibytes} MiB`,
          about: 'From the page cache, by the library over gRPC, in this process.',
          unit: 'MiB',
          subjects: [large('plain', false), { ...large('with verify', true), budget: 0.5 }],
          ...shared,
        },
        effort,
      ),
      await compare(
        {
          title: `Verified reads: ranges of 64 KiB anywhere in ${mebibytes} MiB, ${readsInFlight} in flight`,
          about: 'The same client.',
          unit: 'ranges',
          subjects: [small('plain', false), { ...small('with verify', true), budget: 0.5 }],
          ...shared,
        },
        effort,
      ),
      await compare(
        {
          title: `Verified reads: the first read of a new blob of ${mebibytes / 4} MiB`,
          about: 'Before it responds, the server reads the whole blob and stores the parent nodes of its hash tree.',
          unit: 'MiB of the blob',
          subjects: [first],
          ...shared,
        },
        effort,
      ),
    ].join('\n');
  } finally {
    client.close();
    await server.close();
  }
}
