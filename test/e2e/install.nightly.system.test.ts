// Cairn as users install it: from the release archive on a machine without Node, and with npm. Both are outside the
// checkout, so a package that the bundle needs but does not bring is missing here too.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { cp, mkdir, mkdtemp, readdir, readFile, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { platform } from '../../tools/release/node-runtime.js';
import { run } from '../clients/toolchains.js';
import { projectRoot } from '../support/runner/project-root.js';
import { describeWith } from '../support/runner/shared.js';
import { projectFiles, readProjectFile } from '../support/runner/source-tree.js';
import { seededRandom } from '../support/simulation/random.js';

const large = Buffer.from(seededRandom(1).bytes(2_000_000)).toString('hex');
let work: string;

beforeAll(async () => {
  work = await mkdtemp(join(tmpdir(), 'cairn-install-'));
  await mkdir(join(work, 'site'));
  await writeFile(join(work, 'site/large'), large);
  // Enough files for the client's worker threads.
  for (let i = 0; i < 2000; i++) await writeFile(join(work, `site/${i}`), `${i}`);
});

afterAll(() => rm(work, { recursive: true }));

/** Serves, syncs, checks out, compresses and reads a range, with only these variables in the environment. */
async function expectWorkingCommand(command: string, PATH: string): Promise<void> {
  const cwd = await mkdtemp(join(work, 'home-'));
  const env = { PATH, HOME: cwd };
  const flags = ['--listen', '127.0.0.1:0', '--workers', '1', '--log-level', 'warn'];
  const server = spawn(command, ['serve', ...flags], { cwd, env, stdio: ['ignore', 'pipe', 'inherit'] });
  onTestFinished(() => void server.kill('SIGKILL'));
  const exit = once(server, 'exit');
  const [line] = await Promise.race([once(createInterface(server.stdout), 'line'), exit]);
  expect(line).toMatch(/^listening on /);
  const url = String(line).split(' ').at(-1)!;
  const cairn = async (...args: string[]) => (await run(command, [...args, '--server', url], [0], { cwd, env })).stdout;

  await cairn('sync', '../site', '--name', 'site', '--exclude', '*.log');
  await cairn('checkout', 'site', 'copy');
  await run('diff', ['-r', '-x', '.cairn', '../site', 'copy'], [0], { cwd });
  expect(await cairn('gc')).toMatch(/^saved [1-9]/m);
  const [digest] = /blake3:\w+/.exec(await cairn('ls', 'site', 'large'))!;
  expect(await cairn('get', digest, '--range', '3000000:40')).toBe(large.slice(3_000_000, 3_000_040));
  expect(await (await fetch(`${url}/docs/start.md`)).text()).toContain('# Getting started');
  expect(await (await fetch(url, { headers: { accept: 'text/html' } })).text()).toContain('ui/index-');

  // Three of the add-ons have slower fallbacks, which would hide their absence.
  const mapped = await readFile(`/proc/${server.pid}/maps`, 'utf8');
  for (const addOn of ['classic-level', 'fs-native-extensions', 'blake-hash', 'crc32']) {
    expect(mapped).toMatch(new RegExp(`${work}/.*/${addOn}.*\\.node$`, 'm'));
  }
  server.kill();
  expect(await exit).toEqual([0, null]);
}

const npm = (cwd: string, ...args: string[]) =>
  run('npm', [...args, '--prefer-offline', '--no-audit', '--no-fund', '--no-update-notifier'], [0], { cwd });

/** Returns a new project with that package. */
async function projectWith(tarball: string): Promise<string> {
  const project = await mkdtemp(join(work, 'project-'));
  await writeFile(join(project, 'package.json'), '{ "type": "module" }');
  await npm(project, 'install', tarball);
  return project;
}

/** Type-checks and runs a program that uses all three entry points. */
async function expectWorkingLibrary(cwd: string): Promise<void> {
  const program = `
    import { createClient } from '@connectrpc/connect';
    import { createGrpcTransport } from '@connectrpc/connect-node';
    import { CairnError, connect } from 'cairn';
    import { BlobService } from 'cairn/proto';
    import { startServer } from 'cairn/server';

    const server = await startServer();
    const client = connect(server.url);
    const { digest } = await client.put('hello');
    await client.sync('../site', { name: 'site', cache: false });
    const stock = createClient(BlobService, createGrpcTransport({ baseUrl: server.url }));
    const digests = [digest.hash, new Uint8Array(32)].map((blake3) => ({ blake3, sizeBytes: 5n }));
    const { missing } = await stock.findMissing({ digests });
    console.log(missing.length, await startServer({ port: -1 }).catch((error) => error instanceof CairnError));
    client.close();
    await server.close();`;
  await writeFile(join(cwd, 'program.ts'), program);
  await compile(cwd, 'program.ts');
  expect(await run('node', ['program.js'], [0], { cwd })).toEqual({ stdout: '1 true\n', stderr: '' });
}

function compile(cwd: string, ...args: string[]) {
  const types = ['--typeRoots', join(projectRoot, 'node_modules/@types'), '--types', 'node'];
  const flags = ['--strict', '--skipDefaultLibCheck', '--module', 'nodenext', ...types];
  return run(join(projectRoot, 'node_modules/.bin/tsc'), [...flags, ...args], [0], { cwd });
}

const isOfficialNode = !Object.entries(process.config.variables).some(
  ([name, value]) => name.startsWith('node_shared') && value === true,
);

/** This Node in the layout of an official archive. An installation may lack the license, so a line stands for it. */
async function unpackedNode(): Promise<string> {
  const node = join(work, 'node/bin/node');
  await cp(process.execPath, node);
  await writeFile(join(work, 'node/LICENSE'), 'The license of Node.js');
  return node;
}

/** Copies the files that `docker build` receives, and adds the installed packages. */
async function copyImageContext(directory: string): Promise<void> {
  const [first, ...rules] = readProjectFile('deploy/container/Dockerfile.dockerignore').trim().split('\n');
  // Only this much of the file's syntax is implemented here: exclude everything, and then list the exceptions.
  expect([first, rules.filter((rule) => !/^![\w./*-]+$/.test(rule) || rule.includes('**'))]).toEqual(['**', []]);
  const patterns = rules.map((rule) => rule.slice(1).replaceAll('.', '\\.').replaceAll('*', '[^/]*'));
  const included = new RegExp(`^(${patterns.join('|')})(/|$)`);
  for (const path of projectFiles()) if (included.test(path)) await cp(join(projectRoot, path), join(directory, path));
  await symlink(join(projectRoot, 'node_modules'), join(directory, 'node_modules'));
}

describeWith(
  "the release archive, built from the image's context",
  'an official build of Node',
  isOfficialNode || undefined,
  () => {
    let archive: string;
    let home: string;
    let bin: string;

    /** Runs the commands with which a page unpacks the archive. */
    function follow(page: string, adapt: (code: string) => string) {
      const code = readProjectFile(page)
        .split('```')
        .find((block) => block.includes('tar -xzf'))!;
      return run('sh', ['-ec', adapt(code)], [0], { cwd: work });
    }

    beforeAll(async () => {
      const cwd = join(work, 'context');
      await copyImageContext(cwd);
      const node = await unpackedNode();
      const { stdout } = await run('npm', ['run', '--silent', 'release', '--', '--node', node, '--output', work], [0], {
        cwd,
      });
      archive = stdout.trim();
      home = join(work, 'my programs');
      bin = await mkdtemp(join(work, 'bin-'));
      await follow('docs/operating/deploy.md', (code) =>
        code.replaceAll('/opt/cairn', `'${home}'`).replace('/usr/local/bin', bin),
      );
    });

    it('adds at most 12 MB to Node, and has a checksum and the add-ons of one platform', async () => {
      const nodeBytes = gzipSync(await readFile(process.execPath)).length;
      expect((await stat(archive)).size - nodeBytes).toBeLessThan(12_000_000);
      await run('sha256sum', ['--check', `${archive}.sha256`], [0], { cwd: work });
      const addOns = (await readdir(home, { recursive: true })).filter((path) => path.endsWith('.node'));
      expect(addOns.filter((path) => !path.includes(platform))).toEqual([]);
    });

    it.each([
      ['LICENSE', /Apache License/],
      ['runtime/LICENSE', /Node\.js/],
      ['dist/bundle/LICENSES', /Bundled: commander .*\n[\s\S]{0,200}Permission is hereby granted/],
      ['dist/bundle/sbom.cdx.json', /pkg:npm\/jose@/],
      ['dist/web/LICENSES', /Bundled: pdfjs-dist [\s\S]*Bundled: preact /],
    ])('has the licenses in %s', async (path, text) => {
      expect(await readFile(join(home, path), 'utf8')).toMatch(text);
    });

    it("has all that the users' pages link to", () => {
      const pages = projectFiles().filter((path) => /^(README|docs\/(?!internals).*|examples\/README)\.md$/.test(path));
      const targets = pages.flatMap((page) =>
        [...readProjectFile(page).matchAll(/\]\(([\w./-]+)[#)]/g)].map(([, target]) => join(page, '..', target!)),
      );
      expect(targets).toContain('docs/start.md');
      expect(targets.filter((path) => !existsSync(join(home, path)))).toEqual([]);
    });

    it('runs through a link, where no Node is on the PATH', async () => {
      for (const name of ['dirname', 'readlink']) await symlink(`/usr/bin/${name}`, join(bin, name));
      await expectWorkingCommand('cairn', bin);
    });

    it('is an npm package too', async () => {
      const cwd = await projectWith(join(work, (await npm(work, 'pack', '--silent', home)).stdout.trim()));
      await expectWorkingLibrary(cwd);
      expect((await run(join(cwd, 'node_modules/.bin/cairn'), ['--help'])).stdout).toContain('Usage: cairn');
    });

    it.each([
      ['is older', { version: '24.22.0' }],
      ['is for aix-ppc64', { platform: 'aix-ppc64' }],
      ['needs shared libraries', { variables: { node_shared_openssl: true } }],
      ['has no LICENSE', {}],
    ])('is not built with a Node that %s', async (reason, difference) => {
      const binary = join(await mkdtemp(join(work, 'node-')), 'node');
      const description = JSON.stringify({
        binary,
        version: process.versions.node,
        platform,
        variables: {},
        ...difference,
      });
      await writeFile(binary, `#!/bin/sh\necho '${description}'`, { mode: 0o755 });
      const release = [join(projectRoot, 'dist-tools/release/release.js'), '--node', binary, '--output', 'refused'];
      expect((await run(process.execPath, release, [1], { cwd: work })).stderr).toContain(reason);
      expect(await readdir(work)).not.toContain('refused');
    });
  },
);

describe('the npm package, packed from a git URL', () => {
  let tarball: string;
  let cwd: string;

  beforeAll(async () => {
    const repository = join(work, 'repository');
    // In a linked work tree, `.git` is a file that points to the real repository.
    for (const path of projectFiles()) if (path !== '.git') await cp(join(projectRoot, path), join(repository, path));
    const git = (...args: string[]) =>
      run('git', ['-C', repository, '-c', 'user.name=test', '-c', 'user.email=', ...args]);
    await git('init');
    await git('add', '.');
    await git('commit', '--quiet', '--message', 'Add all files');
    const { stdout } = await npm(work, 'pack', '--silent', `git+file://${repository}`);
    tarball = join(work, stdout.trim());
    cwd = await projectWith(tarball);
  });

  it('takes at most 60 MB with all its dependencies', async () => {
    const { stdout } = await run('du', ['-sk', 'node_modules'], [0], { cwd });
    expect(1024 * Number.parseInt(stdout, 10)).toBeLessThan(60_000_000);
  });

  it('has the command, the library, the server and the descriptors', async () => {
    await expectWorkingCommand(join(cwd, 'node_modules/.bin/cairn'), process.env.PATH!);
    await expectWorkingLibrary(cwd);
  });

  it('runs the example for vitest', async () => {
    await cp(join(projectRoot, 'examples/vitest'), cwd, { recursive: true });
    await symlink(join(projectRoot, 'node_modules/vitest'), join(cwd, 'node_modules/vitest'));
    await compile(cwd, '--noEmit', '--skipLibCheck', 'store.test.ts');
    const flags = ['--reporter=json', '--outputFile=report.json', '--testTimeout=240000', '--hookTimeout=240000'];
    await run(process.execPath, ['node_modules/vitest/vitest.mjs', 'run', ...flags], [0], { cwd });
    expect(JSON.parse(await readFile(join(cwd, 'report.json'), 'utf8'))).toMatchObject({
      numPassedTests: 2,
      success: true,
    });
  });
});
