// Live streams and numbered files on three servers, one of which is killed. Also plays a stream in a browser.

import { type IncomingMessage, request } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { beforeAll, describe, expect, it } from 'vitest';
import { formatHash } from '../../src/base/digest.js';
import { connect } from '../../src/client/connect.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { browserProgram, servePage, whileOpen } from '../support/browser/browser.js';
import type { RaftProcesses } from '../support/cluster/raft-processes.js';
import { useCluster } from '../support/cluster/shared-cluster.js';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';
import { seededRandom } from '../support/simulation/random.js';
import { withDirectory } from '../support/stores/local-store.js';

describe('three servers', () => {
  let group: RaftProcesses;
  const cluster = useCluster();
  beforeAll(() => {
    ({ group } = cluster());
  });

  /** A client that tries this server first. */
  const clientOf = (name: string) => {
    const first = group.urlOf(name)!;
    return connect([first, ...group.urls.filter((url) => url !== first)]);
  };

  it('continue a stream through a server in maintenance, while the collector runs', async () => {
    const client = connect(group.urlOf('master-2')!);
    const cairn = (...args: string[]) => runCairn(args, { server: group.urlOf('master-2')! });
    expect(await cairn('cluster', 'maintenance', 'master-2', 'on')).toMatchObject({ code: 0 });
    let collections = 0;
    const collecting = (async () => {
      for (; collections < 10; collections++) await cairn('gc');
    })();
    let size = 0;
    async function* lines() {
      while (collections < 10) {
        const line = `${size}\n`;
        size += line.length;
        yield line;
        await sleep(20);
      }
    }
    try {
      const end = await (await client.streams()).publish('log', lines());
      expect(end.size).toBe(size);
    } finally {
      await collecting;
      await cairn('cluster', 'maintenance', 'master-2', 'off');
      client.close();
    }
    await group.settled();
  });

  it("continue a stream when the publisher's server dies, without disturbing readers", async () => {
    const clients = group.names.map(clientOf);
    const [streams, ...others] = await Promise.all(clients.map((client) => client.streams()));
    const sent: string[] = [];
    async function* source() {
      for (let i = 0; i < 600; i++) {
        if (i === 300) await group.kill('master-1');
        sent.push(`${i};`.repeat(1 + (i % 50) ** 2));
        yield Buffer.from(sent.at(-1)!);
      }
    }
    let ackedEnd = 0;
    const publishing = streams!.publish('cam', source(), {
      onStored(stored) {
        expect(stored).toBeGreaterThanOrEqual(ackedEnd);
        ackedEnd = stored;
      },
    });
    await expect.poll(() => others[0]!.status('cam').catch(() => undefined)).toBeDefined();
    const readers = [streams!, ...others].map(async (reader) => {
      const texts: string[] = [];
      for await (const { bytes } of reader.follow('cam', { from: 0 })) texts.push(Buffer.from(bytes).toString());
      return texts;
    });
    const { size } = await publishing;
    const { blob, nodeId } = await others[1]!.stop('cam', { waitForBlob: true });
    const whole = Buffer.from(sent.join(''));
    expect([size, formatHash(blob!)]).toEqual([whole.length, formatHash(digestBlob(whole).hash)]);
    expect(nodeId).not.toBe('master-1');
    for (const texts of await Promise.all(readers)) expect(texts).toEqual(sent);
    for (const client of clients) client.close();
    await group.start('master-1');
  });

  it('append the blocks of a call atomically, whichever server dies meanwhile', async () => {
    const blocks = Array.from({ length: 60 }, (_, i) => Buffer.from(`${i}`.repeat(1000)));
    const append = async (ino: number, victim: string) => {
      const client = clientOf('master-1');
      async function* source() {
        for (const [i, block] of blocks.entries()) {
          if (i === 30) await group.kill(victim);
          yield block;
        }
      }
      return (await client.blocks()).append(ino, source()).finally(() => client.close());
    };
    const read = async (ino: number) => {
      const client = clientOf('master-2');
      const texts: string[] = [];
      for await (const { bytes } of (await client.blocks()).read(ino)) texts.push(Buffer.from(bytes).toString());
      client.close();
      return texts;
    };
    expect(await append(1, 'master-3')).toEqual(blocks.map((_, i) => i));
    expect(await read(1)).toEqual(blocks.map(String));
    await group.start('master-3');
    await group.settled();
    await expect(append(2, 'master-1')).rejects.toMatchObject({ code: 'unavailable' });
    await expect(read(2)).rejects.toMatchObject({ code: 'not_found' });
    await group.start('master-1');
  });

  it('send a stream to two hundred readers through two of them, with little memory for each', async () => {
    const client = clientOf('master-1');
    const streams = await client.streams();
    const random = seededRandom(5);
    const pieces = Array.from({ length: 24 }, () => random.bytes(128 << 10));
    const publish = async (some: readonly Uint8Array[]) => {
      async function* source() {
        yield* some;
      }
      await streams.publish('wide', source());
    };
    await publish(pieces.slice(0, 8));
    const relays = ['master-2', 'master-3'].map((name) => group.urlOf(name)!);
    const readers = await Promise.all(Array.from({ length: 200 }, (_, i) => follow(relays[i % 2]!)));
    const before = await Promise.all(relays.map(residentBytes));
    // No client reads, so the data queues up: a few buffers per connection, and once in each relay.
    await publish(pieces.slice(8));
    await expect.poll(async () => (await streams.status('wide')).size).toBe(pieces.length * (128 << 10));
    const after = await Promise.all(relays.map(residentBytes));
    for (const [at, bytes] of after.entries()) expect((bytes - before[at]!) / 100).toBeLessThan(512 << 10);
    await streams.stop('wide');
    const { hash } = digestBlob(Buffer.concat(pieces));
    for (const reader of readers) {
      const parts: Buffer[] = [];
      for await (const part of reader) parts.push(part as Buffer);
      expect(digestBlob(Buffer.concat(parts)).hash).toEqual(hash);
    }
    client.close();
  });

  /** Resolves when the response starts, without reading its body. */
  const follow = (url: string) =>
    new Promise<IncomingMessage>((resolve, reject) => {
      request(`${url}/streams/wide`, { agent: false }).on('response', resolve).on('error', reject).end();
    });

  async function residentBytes(url: string): Promise<number> {
    const metrics = await (await fetch(`${url}/metrics`)).text();
    return Number(/^process_resident_memory_bytes (\S+)$/m.exec(metrics)![1]);
  }
});

describeWith('Chromium', 'chromium', browserProgram, (program) => {
  it('plays a video while it is being recorded', async () => {
    await withDirectory(async (directory) => {
      let url = '';
      const page = await servePage('./stream-page.js', { '/task': () => JSON.stringify({ url }) });
      const server = await startCairnServer(['--data', directory, '--cors-origin', page.origin]);
      url = server.url;
      const report = JSON.parse(await whileOpen(program, page.origin, page.report));
      expect(report).toEqual({ recording: 'recording', width: 300 });
      await server.stop();
      page.close();
    });
  });
});
