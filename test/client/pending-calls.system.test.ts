// A pending call keeps its program alive and always settles; an idle client keeps nothing alive.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { errorCode } from '../../src/base/errors.js';
import { CairnClient } from '../../src/client/cairn-client.js';
import { connect, FileClient } from '../../src/client/client.js';
import { openNodeTransport } from '../../src/client/node-transport.js';
import { silentUrl } from '../support/network/silent-address.js';
import { finished } from '../support/processes/cairn-process.js';
import { projectRoot } from '../support/runner/project-root.js';
import { startScriptedServer } from '../support/servers/scripted-server.js';
import { type Served, serve } from '../support/servers/served.js';
import { seededRandom } from '../support/simulation/random.js';
import { withDirectory } from '../support/stores/local-store.js';
import { MemoryStore } from '../support/stores/memory-store.js';
import { ManualClock } from '../support/time/manual-clock.js';

function startProgram(url: string, code: string) {
  const program = `import { connect, FileClient } from 'cairn'; const url = '${url}'; ${code}`;
  return spawn(process.execPath, ['--input-type=module', '--eval', program], { cwd: projectRoot });
}

describe('a program', () => {
  it('follows a stream across a restart of the server', () =>
    withDirectory(async (directory) => {
      const data = join(directory, 'data');
      const first = await serve(undefined, { data });
      const client = connect(first.url);
      const streams = await client.streams();
      await streams.append('s', ['one ']);
      const child = startProgram(
        first.url,
        `const streams = await connect(url).streams();
         for await (const { bytes } of streams.follow('s', { from: 0 })) process.stdout.write(bytes);
         console.log('end');`,
      );
      const ended = finished(child);
      await once(child.stdout, 'data');
      await first.server.close();
      const listen = [{ protocol: 'all', host: '127.0.0.1', port: Number(new URL(first.url).port) }] as const;
      const second = await serve(undefined, { data, listen });
      try {
        await streams.publish('s', ['two ']);
        await streams.stop('s');
        expect(await ended).toMatchObject({ code: 0, stdout: 'one two end\n' });
      } finally {
        client.close();
        await second.server.close();
      }
    }));

  it('waits for a retry, and ends with idle clients that it never closes', async () => {
    const { url, server } = await serve(new MemoryStore());
    const busy = await startScriptedServer((_, index) =>
      index < 2 ? { status: 503 } : { body: '{"data":{"total":7}}' },
    );
    try {
      const child = startProgram(
        url,
        `await connect(url).put('hello');
         const files = new FileClient({ addresses: [url] });
         await files.download((await files.upload('a', 'hello')).file_id);
         console.log((await new FileClient({ addresses: ['${busy.url}'], retryIntervalMilliseconds: 20 }).list()).total);`,
      );
      expect(await finished(child)).toMatchObject({ code: 0, stdout: '7\n' });
    } finally {
      await Promise.all([server.close(), busy.close()]);
    }
  });
});

describe('close()', () => {
  let served: Served;
  beforeAll(async () => {
    served = await serve(new MemoryStore());
  });
  afterAll(() => served.server.close());

  /** A stream that never yields. `asked` resolves when it is first read. */
  function stalled() {
    const source = new Readable({ objectMode: true, read: () => source.emit('asked') });
    return { source, asked: once(source, 'asked') };
  }

  it.each<{ name: string; call(client: CairnClient, files: FileClient, source: Readable): Promise<unknown> }>([
    { name: 'put', call: (client, _, source) => client.put(source) },
    { name: 'putMany', call: (client, _, source) => client.putMany(source) },
    { name: 'publish', call: async (client, _, source) => (await client.streams()).publish('stalled', source) },
    { name: 'append', call: async (client, _, source) => (await client.blocks()).append(1, source) },
    { name: 'uploadStream', call: (_, files, source) => files.uploadStream('a', 5, source) },
    { name: 'uploadBatch', call: (_, files, source) => files.uploadBatch([{ name: 'a', content: source }]) },
  ])('cancels $name while it waits for its source', async ({ call }) => {
    const [client, files] = [connect(served.url), new FileClient({ addresses: [served.url] })];
    const { source, asked } = stalled();
    const outcome = call(client, files, source).catch(errorCode);
    await asked;
    client.close();
    files.close();
    expect(await outcome).toBe('canceled');
  });

  it('cancels a call that waits for its retry', async () => {
    const busy = await startScriptedServer(() => ({ status: 503 }));
    const clock = new ManualClock();
    const files = new FileClient({ addresses: [busy.url] }, clock);
    const outcome = files.list().catch(errorCode);
    await expect.poll(() => clock.waiting).toBe(1);
    files.close();
    expect([await outcome, clock.waiting]).toEqual(['canceled', 0]);
    await busy.close();
  });

  it('cancels a stream that waits to reconnect', async () => {
    const clock = new ManualClock();
    const client = new CairnClient(openNodeTransport(silentUrl), clock);
    const outcome = (await client.streams()).follow('s').next().catch(errorCode);
    await expect.poll(() => clock.waiting).toBe(1);
    client.close();
    expect([await outcome, clock.waiting]).toEqual(['canceled', 0]);
  });

  it('cancels calls that wait for a response or a connection', async () => {
    const silent = await startScriptedServer(() => 'silence');
    const files = new FileClient({ addresses: [silent.url], maxConnections: 1 });
    const outcomes = [files.list().catch(errorCode), files.list().catch(errorCode)];
    await expect.poll(() => silent.requests.length).toBe(1);
    files.close();
    expect(await Promise.all(outcomes)).toEqual(['canceled', 'canceled']);
    await silent.close();
  });

  it('cancels downloads instead of resuming them, and does not affect later calls', async () => {
    const [client, files] = [connect(served.url), new FileClient({ addresses: [served.url] })];
    const content = Buffer.concat(Array(48).fill(seededRandom(1).bytes(2 ** 20)));
    const { digest } = await client.put(content);
    const downloads = [client.get(digest), files.downloadAll(await files.upload('large', content))];
    for (const pieces of downloads) await pieces.next();
    client.close();
    files.close();
    for (const pieces of downloads) expect(await buffer(pieces).then(() => 'whole', errorCode)).toBe('canceled');
    expect(await client.missing([digest])).toEqual([]);
    client.close();
  });
});
