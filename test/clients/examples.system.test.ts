// Runs the programs of examples/ outside the checkout, with installed packages, against a server with accounts.

import { cp, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { password } from '../support/access/accounts.js';
import { servePage } from '../support/browser/browser.js';
import { browserPath, startBrowser } from '../support/browser/open-page.js';
import { type SlowProxy, startSlowProxy } from '../support/network/slow-proxy.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { projectRoot } from '../support/runner/project-root.js';
import { describeWith } from '../support/runner/shared.js';
import { readProjectFile } from '../support/runner/source-tree.js';
import { seededRandom } from '../support/simulation/random.js';
import { installPython } from './installed-clients.js';
import { installed, pythonCommand, run } from './toolchains.js';

const reports = ['uploaded', 'already stored'].map((outcome) => `${outcome}\nbytes 7 to 11: Cairn\n`);
const env: NodeJS.ProcessEnv = { ...process.env };
let work: string;
let server: CairnServerProcess;
let proxy: SlowProxy;

const addToPath = (directory: string) => Object.assign(env, { PATH: directory + delimiter + env.PATH });

async function copyToWork(...paths: string[]): Promise<void> {
  const filter = (path: string) => !path.endsWith('/node_modules');
  for (const path of paths) await cp(join(projectRoot, path), join(work, path), { recursive: true, filter });
}

async function shell(example: string, command: string): Promise<string> {
  return (await run('sh', ['-ec', command], [0], { cwd: join(work, 'examples', example), env })).stdout;
}

/** Writes a file that only this example stores, and that needs several messages. */
async function inputOf(example: string): Promise<string> {
  const path = join(work, 'examples', example, 'input');
  await writeFile(path, 'Hello, Cairn!'.padEnd(2_500_000, example));
  return path;
}

beforeAll(async () => {
  work = await mkdtemp(join(tmpdir(), 'cairn-examples-'));
  await copyToWork('examples', 'proto');
  const data = ['--data', join(work, 'data')];
  await runCairn(['user', 'add', 'root', '--role', 'admin', ...data], { input: `${password}\n` });
  server = await startCairnServer([...data, '--cors-origin', '*']);
  proxy = await startSlowProxy(server.url, Number.POSITIVE_INFINITY);
  const token = await runCairn(['token', 'create', '--user', 'root'], {
    server: server.url,
    env: { CAIRN_PASSWORD: password },
  });
  expect(token.code, token.stderr).toBe(0);
  Object.assign(env, { CAIRN_SERVER: proxy.url, CAIRN_TOKEN: token.stdout.trim() });
  addToPath(join(projectRoot, 'node_modules/.bin'));
});

afterAll(async () => {
  await proxy?.close();
  await server?.stop();
  await rm(work, { recursive: true });
});

it.each(['connect-go', 'grpcio'])('the guide shows the configuration of %s', (example) => {
  expect(readProjectFile('docs/guides/connect.md')).toContain(readProjectFile(`examples/${example}/buf.gen.yaml`));
});

describe('with the npm package', () => {
  beforeAll(async () => {
    // With its scripts, npm would build the package again.
    const { scripts: _, ...manifest } = JSON.parse(readProjectFile('package.json'));
    await writeFile(join(work, 'package.json'), JSON.stringify(manifest));
    await copyToWork('bin', 'dist/bundle', 'dist/library');
    const flags = ['--install-links', '--omit=dev', '--prefer-offline', '--no-audit', '--no-fund'];
    for (const example of ['connect-node', 'connect-web']) {
      await run('npm', ['install', ...flags], [0], { cwd: join(work, 'examples', example) });
    }
    addToPath(join(work, 'examples/connect-web/node_modules/.bin'));
  });

  it('connect-node uploads only the missing blobs, and reads a range', async () => {
    await inputOf('connect-node');
    const sync = (files: string) => shell('connect-node', `node sync.js ${files}`);
    const range = 'input starts with: Hello, Cairn\n';
    expect(await sync('input sync.js ./input')).toBe(`2 of 2 blobs missing\n${range}`);
    proxy.sentBytes = 0;
    expect(await sync('input sync.js package.json')).toBe(`1 of 3 blobs missing\n${range}`);
    expect(proxy.sentBytes).toBeLessThan(100_000);
  });

  describeWith('connect-web', 'chromium', browserPath, (path) => {
    it('syncs picked files, and lists and reads a named file', async () => {
      await shell('connect-web', 'tsc --noEmit --strict --skipLibCheck --module preserve --target es2022 main.ts');
      const html = readProjectFile('examples/connect-web/index.html').replace('main.ts', 'script.js');
      const site = await servePage(pathToFileURL(join(work, 'examples/connect-web/main.ts')).href, { '/': () => html });
      onTestFinished(() => site.close());
      const browser = await startBrowser(path);
      onTestFinished(() => browser.close());
      const page = await browser.newPage();
      page.setDefaultTimeout(240_000);
      const press = async (name: string) => {
        await page.getByRole('button', { name }).click();
        return page.locator('pre:not(:empty)').textContent();
      };
      await page.goto(site.origin);
      await page.getByLabel('Server').fill(server.url);
      await page.getByLabel('Token').fill(env.CAIRN_TOKEN!);
      await page
        .getByLabel('Files')
        .setInputFiles([await inputOf('connect-web'), join(work, 'examples/connect-web/main.ts')]);
      for (const count of [2, 0])
        expect(await press('Sync')).toBe(`${count} of 2 blobs missing\ninput starts with: Hello, Cairn`);
      const headers = { authorization: `Bearer ${env.CAIRN_TOKEN}` };
      await (await fetch(`${server.url}/files/page/a.txt`, { method: 'PUT', headers, body: 'named' })).text();
      await page.getByLabel('Name').fill('page/');
      expect(await press('List or read')).toBe('page/a.txt: 5 bytes');
      await page.getByLabel('Name').fill('page/a.txt');
      expect(await press('List or read')).toBe('named');
    });
  });

  it('the program of the guide runs', async () => {
    const open = await startCairnServer(['--data', join(work, 'open')]);
    onTestFinished(async () => void (await open.stop()));
    const [, program] = /^```ts\n(.*?)^```$/ms.exec(readProjectFile('docs/guides/connect.md'))!;
    await writeFile(join(work, 'examples/connect-web/guide.js'), program!.replace('http://127.0.0.1:9000', open.url));
    expect(await shell('connect-web', 'node guide.js')).toBe('Cairn\nHello, Cairn!\nnotes/hello.txt 13\nHello\n');
  });

  it('the CI job sends only an edit from a fresh runner, and prints a link', async () => {
    const output = Buffer.from(seededRandom(1).bytes(4_000_000));
    const publish = async (runner: string) => {
      await mkdir(join(work, runner, 'out'), { recursive: true });
      output.write(runner, 2_000_000);
      await writeFile(join(work, runner, 'out/app'), output);
      proxy.sentBytes = 0;
      return shell('ci', `XDG_CACHE_HOME=${work}/${runner} ./publish.sh ../../${runner}/out web/main`);
    };
    await publish('first');
    const [link] = /http\S+/.exec(await publish('second'))!;
    expect(proxy.sentBytes).toBeLessThan(output.length / 10);
    expect(Buffer.from(await (await fetch(link)).arrayBuffer()).includes(output)).toBe(true);
  });
});

describeWith('connect-go', 'go', installed('go'), () => {
  it('generates, negotiates, uploads and reads a range', async () => {
    await inputOf('connect-go');
    await shell('connect-go', 'buf generate; go vet .; go build -ldflags="-s -w"');
    expect(await shell('connect-go', './app input; ./app input')).toBe(reports.join(''));
  });

  it('negotiates and uploads over WebSocket', async () => {
    await cp(join(projectRoot, 'test/clients/connect-go'), join(work, 'examples/connect-go'), { recursive: true });
    expect(await shell('connect-go', 'buf generate; go test -vet=off -count=1 -ldflags="-s -w" .')).toMatch(/^ok/);
  });
});

describeWith('with the Python package', pythonCommand, installed(pythonCommand), () => {
  beforeAll(async () => {
    env.PYTHONPATH = await mkdtemp(join(work, 'python-'));
    addToPath(dirname((await installPython(env.PYTHONPATH))[0]!));
  });

  it('grpcio generates, negotiates, uploads and reads a range', async () => {
    await inputOf('grpcio');
    expect(await shell('grpcio', 'buf generate; python main.py input; python main.py input')).toBe(reports.join(''));
  });

  it('the Parquet query fetches a small share of the file', async () => {
    proxy.sentBytes = proxy.receivedBytes = 0;
    expect(await shell('parquet', 'python query.py')).toBe('sales on day 42: 49500\n');
    expect(proxy.receivedBytes).toBeLessThan(proxy.sentBytes / 10);
  });
});
