// The two npm packages inside applications: installed in a new project, and used from test runners and bundlers.

import { cp, mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { manifestOf } from '../../tools/project.js';
import { type CairnServerProcess, startCairnServer } from '../support/processes/cairn-process.js';
import { projectRoot } from '../support/runner/project-root.js';
import { readProjectFile } from '../support/runner/source-tree.js';
import { run } from './toolchains.js';

const tools = ['esbuild@0.28.2', 'jest@30.5.2', 'next@16.5.3', 'react@19.3.1', 'react-dom@19.3.1'];
const packages = ['cairn', 'cairn-client'];

/** Stores and reads a blob and a file, with compression. Resolves to `contentResult`. */
const useContent = `
  async function useContent({ CairnError, connect }) {
    const client = connect(process.env.CAIRN_SERVER, { compression: 'always', timeoutMilliseconds: 240000 });
    try {
      const text = Math.random() + 'hello, world'.repeat(100000);
      const { digest } = await client.put(text);
      const range = await client.bytes(digest, { start: text.length - 5, length: 5, verify: true });
      const files = await client.files();
      await files.upload(text.slice(0, 20), text);
      const isSame = String(await files.download(text.slice(0, 20))) === text;
      const error = await files.download('absent').catch((error) => error);
      return [new TextDecoder().decode(range), isSame, error instanceof CairnError && error.code].join(' ');
    } finally {
      client.close();
    }
  }`;
const contentResult = 'world true not_found';

let work: string;
let cwd: string;
let server: CairnServerProcess;

const npm = (...args: string[]) =>
  run(
    'npm',
    [...args, '--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund', '--no-update-notifier'],
    [0],
    { cwd },
  );

function execute(program: string, args: readonly string[], directory = cwd) {
  const quiet = { NEXT_TELEMETRY_DISABLED: '1', NEXT_IGNORE_INCORRECT_LOCKFILE: '1', NODE_ENV: undefined };
  const env = { ...process.env, ...quiet, CAIRN_SERVER: server.url, XDG_CACHE_HOME: join(work, 'cache'), TMPDIR: work };
  return run(program, args, [0], { cwd: directory, env });
}

async function write(path: string, text: string): Promise<void> {
  await mkdir(dirname(join(cwd, path)), { recursive: true });
  await writeFile(join(cwd, path), text);
}

/** Packs a copy without scripts, which would build the checkout again while other tests run from it. */
async function pack(source: string, fill: (copy: string) => Promise<unknown>): Promise<string> {
  const copy = await mkdtemp(join(work, 'package-'));
  await writeFile(join(copy, 'package.json'), JSON.stringify({ ...manifestOf(source), scripts: undefined }));
  await fill(copy);
  return `./${(await npm('pack', '--silent', copy)).stdout.trim()}`;
}

beforeAll(async () => {
  work = await mkdtemp(join(tmpdir(), 'cairn-applications-'));
  cwd = join(work, 'project');
  await write('package.json', '{ "type": "module" }');
  // Enough files for the client's worker threads.
  for (let i = 0; i < 100; i++) await write(`site/${i}`, `${i}`);
  server = await startCairnServer(['--data', join(work, 'data'), '--durability', 'memory']);
  const sdk = join(projectRoot, 'sdk/typescript');
  const whole = await pack(projectRoot, async (copy) => {
    for (const path of ['bin', 'dist/bundle', 'dist/library'])
      await cp(join(projectRoot, path), join(copy, path), { recursive: true });
  });
  await npm(
    'install',
    whole,
    await pack(sdk, (copy) => run(process.execPath, [join(sdk, 'build.js'), join(copy, 'dist')])),
  );
});

afterAll(async () => {
  await server?.stop();
  await rm(work, { recursive: true });
});

describe('a new project', () => {
  it('passes npm ci', () => npm('ci'));

  it("compiles README's snippet under --strict, and runs it", async () => {
    const [, snippet] = /^```ts\n(.*?)^```$/ms.exec(readProjectFile('README.md'))!;
    await write('readme.ts', snippet!.replace('http://127.0.0.1:9000', server.url));
    await execute(join(projectRoot, 'node_modules/.bin/tsc'), ['--strict', 'readme.ts']);
    expect((await execute(process.execPath, ['readme.js'])).stdout).toMatch(/world\n$/);
  });

  it.each(packages)('gets one copy of %s from require and import', async (name) => {
    const program = `import('${name}').then((imported) => console.log(imported.CairnError === require('${name}').CairnError))`;
    expect((await execute(process.execPath, ['--eval', program])).stdout).toBe('true\n');
  });
});

describe('a project with tools', () => {
  beforeAll(async () => {
    await npm('install', ...tools);
    await symlink(join(projectRoot, 'node_modules/vitest'), join(cwd, 'node_modules/vitest'));
  });

  const importAs = (format: string, name: string, specifier: string) =>
    format === 'cjs' ? `const ${name} = require('${specifier}');` : `import * as ${name} from '${specifier}';`;

  const jest = 'node_modules/jest/bin/jest.js';
  const jestFlags = ['--json', '--testTimeout=240000', '--runInBand', '--no-watchman'];
  const vitestFlags = ['--pool=vmThreads', '--globals', '--reporter=json', '--testTimeout=240000'];

  it.each([
    ['Jest', 'cjs', [jest, ...jestFlags]],
    ['Jest', 'mjs', ['--experimental-vm-modules', jest, ...jestFlags]],
    ["Vitest's vmThreads", 'mjs', ['node_modules/vitest/vitest.mjs', 'run', ...vitestFlags]],
  ])('runs in %s, from a .%s file', async (runner, format, args) => {
    const modules = { whole: 'cairn', small: 'cairn-client', embedded: 'cairn/server', proto: 'cairn-client/proto' };
    const test = `
      ${Object.entries(modules)
        .map(([name, specifier]) => importAs(format, name, specifier))
        .join('\n')}
      ${useContent}
      test.each([['cairn', whole], ['cairn-client', small]])('%s', async (name, library) => {
        expect(await useContent(library)).toBe('${contentResult}');
        const server = await embedded.startServer();
        const client = library.connect(server.url, { timeoutMilliseconds: 240000 });
        try {
          await client.sync('site', { name: 'site', exclude: ['7'], cache: false });
          const copy = process.env.TMPDIR + '/copy-' + Math.random();
          expect(await client.checkout('site', copy)).toMatchObject({ written: 99 });
        } finally {
          client.close();
          await server.close();
        }
      });
      test('errors and descriptors', async () => {
        await expect(embedded.startServer({ port: -1 })).rejects.toBeInstanceOf(whole.CairnError);
        expect(proto.BlobService.typeName).toBe('cairn.v1.BlobService');
      });`;
    await write(`store.test.${format}`, test);
    const report = join(work, `${runner}.${format}.json`);
    await execute(process.execPath, [...args, `--outputFile=${report}`, `store.test.${format}`]);
    expect(JSON.parse(await readFile(report, 'utf8'))).toMatchObject({ numPassedTests: 3, success: true });
  });

  describe.each(['cjs', 'esm'])('bundled by esbuild as %s', (format) => {
    /** Runs the bundle where no package is installed. */
    async function runBundled(program: string): Promise<string> {
      await write('program.js', program);
      const output = join(work, format === 'cjs' ? 'bundle.cjs' : 'bundle.mjs');
      const flags = ['--bundle', '--platform=node', `--format=${format}`, `--outfile=${output}`, '--log-level=warning'];
      expect((await execute('node_modules/.bin/esbuild', ['program.js', ...flags])).stderr).toBe('');
      return (await execute(process.execPath, [output], work)).stdout;
    }

    it.each(packages)('%s stores and reads, and names the setting that directories need', async (name) => {
      const stdout = await runBundled(`
        import * as library from '${name}';
        ${useContent}
        useContent(library).then(async (result) => {
          const client = library.connect(process.env.CAIRN_SERVER);
          console.log(result, await client.sync('project/site').catch((error) => error.message));
          client.close();
        });`);
      expect(stdout).toMatch(new RegExp(`^${contentResult} sync .*--external:cairn`));
    });

    it('the server names the setting that it needs', async () => {
      const program = "import { startServer } from 'cairn/server'; startServer();";
      await expect(runBundled(program)).rejects.toThrow(/cairn\/server needs .*--external:cairn/);
    });
  });

  it('passes next build, which runs a static route', async () => {
    const route = `
      import * as whole from 'cairn';
      import * as small from 'cairn-client';
      ${useContent}
      export const dynamic = 'force-static';
      export async function GET() {
        const client = whole.connect(process.env.CAIRN_SERVER, { timeoutMilliseconds: 240000 });
        const synced = await client.sync('site', { cache: false, exclude: ['!7'] }).then(({ filesRead }) => filesRead, String);
        client.close();
        return Response.json([await useContent(whole), await useContent(small), synced]);
      }`;
    await write('app/store/route.js', route);
    // For a busy machine. No setting concerns Cairn.
    await write('next.config.js', 'export default { staticPageGenerationTimeout: 600 };');
    const { stdout, stderr } = await execute(process.execPath, ['node_modules/next/dist/bin/next', 'build']);
    expect(stdout + stderr).not.toContain('node_modules/cairn');
    const body = await readFile(join(cwd, '.next/server/app/store.body'), 'utf8');
    expect(JSON.parse(body)).toEqual([contentResult, contentResult, 100]);
  });
});
