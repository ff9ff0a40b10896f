// Live stream throughput for one publisher, and for readers that follow it. This process is both publisher and readers.

import { randomBytes } from 'node:crypto';
import { request } from 'node:http';
import { join } from 'node:path';
import { connect } from '../../src/client/client.js';
import type { Scenario, Subject } from '../harness.js';
import { openCairn } from '../servers.js';

const recordBytes = 64 * 1024;
const readerCounts = [1, 10, 100];

export async function liveStreams(directory: string, mebibytes: number): Promise<Scenario> {
  const server = await openCairn(join(directory, 'served'));
  const client = connect(server.url);
  const streams = await client.streams();
  let runs = 0;

  const publish = async (key: string, amount: number) => {
    const bytes = randomBytes(recordBytes);
    async function* records() {
      for (let sent = 0; sent < amount * 2 ** 20; sent += recordBytes) yield bytes;
    }
    await streams.publish(key, records());
    await streams.stop(key);
  };
  const follow = (key: string) =>
    new Promise<number>((resolve, reject) => {
      let received = 0;
      const reading = request(`${server.url}/streams/${key}`, { agent: false }).on('error', reject).end();
      reading.on('response', (response) => {
        response.on('data', (piece: Buffer) => {
          received += piece.length;
        });
        response.on('end', () => resolve(received)).on('error', reject);
      });
    });
  const withReaders = (count: number): Subject => ({
    name: `received by ${count} ${count === 1 ? 'reader' : 'readers'} over HTTP`,
    server,
    async run() {
      const key = `bench-${++runs}`;
      // Keep the total received about the same for any number of readers.
      const amount = Math.max(1, Math.round(mebibytes / count));
      await streams.publish(key, none());
      const readers = Array.from({ length: count }, () => follow(key));
      await publish(key, amount);
      const received = await Promise.all(readers);
      await streams.remove(key);
      return received.reduce((sum, bytes) => sum + bytes, 0) / 2 ** 20;
    },
  });
  return {
    title: `Live streams: records of ${recordBytes / 1024} KiB, durable before they are read`,
    about: 'Read throughput is summed over all readers.',
    unit: 'MiB',
    baselineCount: 1,
    subjects: [
      {
        name: 'published, without a reader',
        server,
        async run() {
          const key = `bench-${++runs}`;
          await publish(key, mebibytes);
          await streams.remove(key);
          return mebibytes;
        },
      },
      ...readerCounts.map(withReaders),
    ],
    close: async () => {
      client.close();
      await server.close();
    },
  };
}

async function* none(): AsyncGenerator<Uint8Array> {}
