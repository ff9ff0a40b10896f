// What commands show on a real terminal, and what they do when it goes away.

import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import type { BlobHash } from '../../src/base/digest.js';
import type { StatOptions } from '../../src/base/store/blob-store.js';
import { connect } from '../../src/client/connect.js';
import { cairnScript, runCairn } from '../support/processes/cairn-process.js';
import { ShellTerminal, terminalProgram } from '../support/processes/shell-terminal.js';
import { describeWith } from '../support/runner/shared.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { serve } from '../support/servers/served.js';
import { startTestServer } from '../support/servers/tiers.js';
import { seededRandom } from '../support/simulation/random.js';
import { MemoryStore } from '../support/stores/memory-store.js';

const cwd = suiteDirectory('terminal');
const env = { XDG_CONFIG_HOME: cwd, XDG_CACHE_HOME: cwd };
const terminalFor = (url: string) => new ShellTerminal(cwd, { PATH: process.env.PATH, CAIRN_SERVER: url, ...env });

async function start(name: string) {
  const { server, url } = await serve(undefined, { data: join(cwd, name), gateways: ['http'] });
  const terminal = terminalFor(url);
  onTestFinished(() => terminal.close().then(() => server.close()));
  return {
    url,
    shown: (line: string) => terminal.type(`${cairnScript} ${line}`),
    piped: async (line: string) => (await runCairn(line.split(' '), { server: url, cwd, env })).stdout,
  };
}

describeWith('a terminal', 'script of util-linux', terminalProgram, () => {
  it('gets the cells that a pipe gets, aligned under headings', async () => {
    const { url, shown, piped } = await start('listings');
    await mkdir(join(cwd, 'site'));
    await writeFile(join(cwd, 'site/a'), 'a');
    await writeFile(join(cwd, 'site/longer-name'), 'b'.repeat(12_345));
    for (const path of ['cache/web/key', 'streams/log'])
      await (await fetch(`${url}/${path}`, { method: 'PUT', body: 'x' })).text();
    for (const line of ['sync site --name s', 'sync site --name longer-name', 'file put -r site', 'pin add p s'])
      await piped(line);
    await piped('meta put key value');
    const listings = {
      ls: 'DIGEST SIZE',
      'ls s --times': 'MODE SIZE DIGEST TIME PATH',
      trees: 'NAME TIME BYTES HOST DIGEST',
      du: 'TOTAL EXCLUSIVE KIND NAME',
      'cache ls': 'KEYS SIZE HIT RATE NAMESPACE',
      'cache ls http/web --writer': 'TIME SIZE KEY WRITER',
      'file ls': 'ID SIZE NAME',
      'file versions site/a': 'VERSION SIZE TIME',
      'stream ls': 'STATE BYTES KEY',
      'stream status log': 'FIELD VALUE',
      pin: 'NAME TIME KIND DIGEST',
      'meta range key': 'KEY VALUE',
    };
    const words = (text: string) => text.trim().split(/\s+/).join(' ');
    const starts = (line: string) => [...line.matchAll(/ {2}(?=\S)/g)].map(({ index }) => index);
    for (const [line, headings] of Object.entries(listings)) {
      const [head, ...rows] = (await shown(line)).split('\n');
      expect.soft(words(head!), line).toBe(headings);
      expect.soft(words(rows.join('\n')), line).toBe(words(await piped(line)));
      // On a slow machine, a later row may widen a column.
      expect.soft(starts(rows[0] ?? ''), line).toEqual(starts(head!));
    }
    await piped('user add root --role admin --no-password --data offline');
    await piped('token create --account root --label ci --data offline');
    expect(await shown('user list --data offline')).toMatch(/^NAME {2}RIGHTS {2}CREATED +EMAIL\nroot {2}admin {3}\d/);
    expect(await shown('token list --account root --data offline')).toMatch(
      /^ID +RIGHTS +EXPIRES {2}LABEL\n.* never {4}ci$/,
    );
  });

  it('gets the space that `gc` has freed, as a pipe does', async () => {
    const { shown, piped } = await start('gc');
    const store = async (seed: number) => {
      await writeFile(join(cwd, 'text'), Buffer.from(seededRandom(seed).bytes(200_000)).toString('hex'));
      await piped('put text');
    };
    await store(1);
    expect(await shown('gc')).toMatch(/^freed [\d.]+ KiB: the blobs took 39[\d.]+ KiB, and now take [\d.]+ KiB$/m);
    await store(2);
    expect(await piped('gc')).toMatch(/^freed /m);
  });

  it('that is lost in the final pass of a move leaves the source writable', async () => {
    const [reached, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    class StalledStore extends MemoryStore {
      override async stat(hashes: readonly BlobHash[], options: StatOptions = {}) {
        if ((await statusOf()) === 'maintenance') {
          reached.resolve();
          await released.promise;
        }
        return super.stat(hashes, options);
      }
    }
    const old = await startTestServer({});
    const client = connect(old.url);
    const statusOf = async () => (await (await client.cluster()).nodes())[0]!.status;
    const other = await serve(new StalledStore());
    onTestFinished(async () => {
      released.resolve();
      await Promise.all([other.server.close(), old.server.close()]);
      client.close();
    });
    await client.put(Buffer.from('hello'));
    const terminal = terminalFor(old.url);
    terminal.press(`${cairnScript} move ${other.url}\r`);
    await reached.promise;
    await terminal.close();
    released.resolve();
    await expect.poll(statusOf, { interval: 100 }).toBe('online');
  });
});
