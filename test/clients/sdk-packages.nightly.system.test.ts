// The three clients as users get them: packaged, and installed outside the checkout.

import { link, mkdir, mkdtemp, rm, stat, symlink, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { type CairnClient, connect, formatHash } from '../../src/client/client.js';
import { password } from '../support/access/accounts.js';
import { browserProgram, servePage, whileOpen } from '../support/browser/browser.js';
import { type SlowProxy, startSlowProxy } from '../support/network/slow-proxy.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { projectRoot } from '../support/runner/project-root.js';
import { describeWith } from '../support/runner/shared.js';
import { readProjectFile } from '../support/runner/source-tree.js';
import { seededRandom } from '../support/simulation/random.js';
import { installGo, installPython, installTypeScript } from './installed-clients.js';
import { installed, pythonCommand, run } from './toolchains.js';

const installers = { TypeScript: installTypeScript, Go: installGo, Python: installPython };
const languages = Object.keys(installers);

describeWith(
  'the installed clients',
  `go, ${pythonCommand} and chromium`,
  installed('go') && installed(pythonCommand) && browserProgram,
  (chromium) => {
    const commands = new Map<string, string[]>();
    let work: string;
    let server: CairnServerProcess;
    let proxy: SlowProxy;
    let client: CairnClient;

    beforeAll(async () => {
      work = await mkdtemp(join(tmpdir(), 'cairn-packages-'));
      const data = ['--data', join(work, 'data')];
      await runCairn(['user', 'add', 'root', '--role', 'admin', ...data], { input: `${password}\n` });
      server = await startCairnServer([...data, '--cors-origin', '*']);
      proxy = await startSlowProxy(server.url, Number.POSITIVE_INFINITY);
      client = connect(server.url, { user: 'root', password });
      for (const [language, install] of Object.entries(installers)) {
        await mkdir(join(work, language));
        commands.set(language, await install(join(work, language)));
      }
    });

    afterAll(async () => {
      client?.close();
      await proxy?.close();
      await server?.stop();
      await rm(work, { recursive: true });
    });

    async function runIn(language: string, [program, ...args]: readonly string[]): Promise<string> {
      const env = {
        ...process.env,
        CAIRN_SERVER: proxy.url,
        CAIRN_PASSWORD: password,
        XDG_CACHE_HOME: join(work, 'cache'),
      };
      const { stdout, stderr } = await run(program!, args, [0], { cwd: join(work, language), env });
      expect(stderr).toBe('');
      return stdout.trim();
    }

    const call = (language: string, ...args: string[]) => runIn(language, [...commands.get(language)!, ...args]);

    it.each(languages)('%s syncs a directory and then only an edit, and the others check it out', async (language) => {
      const source = join(work, `from-${language}`);
      const large = seededRandom(1 + languages.indexOf(language)).bytes(12_000_000);
      await fill(source, large);
      await call(language, 'sync', language, source);

      await writeFile(join(source, 'large'), [large.subarray(0, 5_000_000), 'edit', large.subarray(5_000_100)]);
      proxy.sentBytes = 0;
      const digest = await call(language, 'sync', language, source);
      expect(proxy.sentBytes).toBeGreaterThan(0);
      expect(proxy.sentBytes).toBeLessThan(0.03 * large.length);

      for (const other of languages.filter((each) => each !== language)) {
        const copy = `${source}-to-${other}`;
        await call(other, 'checkout', language, copy);
        await run('diff', ['-r', '--no-dereference', '--exclude', '.cairn', source, copy]);
        expect(await modesIn(copy)).toEqual(await modesIn(source));
      }
      expect(formatHash((await client.sync(source, { cache: false })).tree)).toBe(digest);
    });

    it.each(languages)('%s restores times, but not through a hard link', async (language) => {
      const directory = await mkdtemp(join(work, 'times-'));
      const [plain, linked, outside] = [join(directory, 'plain'), join(directory, 'linked'), `${directory}-outside`];
      for (const path of [plain, linked]) await writeFile(path, 'text').then(() => utimes(path, 1, 1));
      await client.sync(directory, { name: 'times', times: true, cache: false });
      for (const path of [plain, linked]) await utimes(path, 2, 2);
      await link(linked, outside);
      await call(language, 'checkout', 'times', directory);
      const times = await Promise.all([plain, linked, outside].map(async (path) => (await stat(path)).mtimeMs));
      expect(times).toEqual([1000, 1000, 2000]);
    });

    describe('the TypeScript package', () => {
      /** Compiles an example of the README with credentials added, and checks the package's declarations too. */
      async function compileExample(index: number, flags: readonly string[], ending = ''): Promise<string> {
        const [, example] = [...readProjectFile('sdk/typescript/README.md').matchAll(/^```ts\n(.*?)^```$/gms)][index]!;
        const path = join(work, `TypeScript/example-${index}`);
        const connection = `'${server.url}', ${JSON.stringify({ user: 'root', password })}`;
        await writeFile(`${path}.mts`, example!.replace("'http://127.0.0.1:9000'", connection) + ending);
        const tsc = join(projectRoot, 'node_modules/.bin/tsc');
        await runIn('TypeScript', [
          tsc,
          '--strict',
          '--skipDefaultLibCheck',
          '--target',
          'es2022',
          ...flags,
          `${path}.mts`,
        ]);
        return `${path}.mjs`;
      }

      it('takes at most 10 MB with all its dependencies', async () => {
        const kibibytes = Number.parseInt(await runIn('TypeScript', ['du', '-sk', 'node_modules']), 10);
        expect(kibibytes * 1024).toBeLessThan(10_000_000);
      });

      it('runs the example for Node', async () => {
        const types = ['--typeRoots', join(projectRoot, 'node_modules/@types'), '--types', 'node'];
        const program = await compileExample(0, ['--module', 'nodenext', ...types]);
        expect(await runIn('TypeScript', [process.execPath, program])).toBe('hello\nfirst draft\n1 1');
      });

      it('compresses without add-ons, from CommonJS', async () => {
        const program = `
        const options = { user: 'root', password: process.env.CAIRN_PASSWORD, compression: 'always' };
        const client = require('cairn-client').connect(process.env.CAIRN_SERVER, options);
        client.files().then(async (files) => {
          const { length } = await files.download((await files.upload('text', 'text'.repeat(500_000))).file_id);
          console.log(length, client.traffic().receivedBytes < length / 10);
        });`;
        expect(await runIn('TypeScript', [process.execPath, '--no-addons', '--eval', program])).toBe('2000000 true');
      });

      it('runs the example for browsers', async () => {
        const report = "await fetch('/report', { method: 'POST', body: document.body.textContent });";
        const program = await compileExample(1, ['--module', 'preserve', '--customConditions', 'browser'], report);
        const page = await servePage(pathToFileURL(program).href, {});
        onTestFinished(() => page.close());
        expect(await whileOpen(chromium, page.origin, page.report)).toBe('hello');
      });
    });
  },
);

/** Writes every kind of entry. The contents differ between directories, so that each client must upload its own. */
async function fill(directory: string, large: Uint8Array): Promise<void> {
  const path = (name: string) => join(directory, name);
  for (const folder of ['many', 'empty/inner', '文档']) await mkdir(path(folder), { recursive: true });
  for (let i = 0; i < 300; i++) await writeFile(path(`many/${i}`), large.subarray(0, i % 250));
  // UTF-16 orders the first two differently from UTF-8, and Unicode normalization would merge the next two.
  for (const name of ['😀', '\uff5e', '\u00e9', 'e\u0301', 'a \\b']) await writeFile(path(`文档/${name}`), path(name));
  await writeFile(path('many-executable'), directory, { mode: 0o777 });
  await writeFile(path('read-only'), directory, { mode: 0o444 });
  await writeFile(path('large'), large);
  await symlink('../many/7', path('文档/link'));
  await symlink('文档', path('linked-directory'));
  await symlink('absent', path('dangling'));
}

async function modesIn(directory: string): Promise<string[]> {
  return (await run('find', [directory, '-name', '.cairn', '-prune', '-o', '-printf', '%P %M\n'])).stdout
    .split('\n')
    .sort();
}
