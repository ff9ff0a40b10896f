// Real, unmodified build tools against one shared server. Each builds, drops its local outputs, and gets a cache hit
// from Cairn.

import { copyFile, mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type CairnServerProcess, startCairnServer } from '../support/cairn-process.js';
import { describeWith } from '../support/shared.js';
import { installed, npmTools, run } from './toolchains.js';

let directory: string;
let server: CairnServerProcess;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'cairn-build-tools-'));
  // Servers have workers by default.
  server = await startCairnServer(['--data', join(directory, 'data'), '--gateway', 'all', '--workers', '1']);
});
afterAll(async () => {
  await server.stop();
  await rm(directory, { recursive: true, force: true });
});

/** Makes a directory with these files. */
async function workspace(name: string, files: Readonly<Record<string, string>>): Promise<string> {
  const place = join(directory, name);
  for (const [path, text] of Object.entries(files)) {
    await mkdir(dirname(join(place, path)), { recursive: true });
    await writeFile(join(place, path), text);
  }
  return place;
}

/** Runs a program in a workspace and returns its output. */
async function runTool(
  cwd: string,
  program: string,
  args: readonly string[],
  env: NodeJS.ProcessEnv = {},
): Promise<string> {
  const quiet = { DO_NOT_TRACK: '1', TURBO_TELEMETRY_DISABLED: '1', CI: 'true', NO_COLOR: '1' };
  const { stdout, stderr } = await run(program, args, [0], { cwd, env: { ...process.env, ...quiet, ...env } });
  return stdout + stderr;
}

const forget = (...paths: readonly string[]) =>
  Promise.all(paths.map((path) => rm(path, { recursive: true, force: true })));

const json = (value: unknown) => JSON.stringify(value);

describeWith(
  'build tools from npm',
  'Linux on x64',
  process.platform === 'linux' && process.arch === 'x64' ? true : undefined,
  () => {
    let tools: string;
    beforeAll(async () => {
      tools = await npmTools();
    });

    it('moon', async () => {
      const moon = join(tools, '@moonrepo/core-linux-x64-gnu/moon');
      const { host } = new URL(server.url);
      const place = await workspace('moon', {
        '.moon/workspace.yml': `projects: ['app']\ntelemetry: false\nremote:\n  host: 'grpc://${host}'\n  api: grpc\n  auth:\n    token: CAIRN_CACHE_TOKEN\n`,
        'app/moon.yml': "tasks:\n  build:\n    command: 'cp in out'\n    inputs: ['in']\n    outputs: ['out']\n",
        'app/in': 'made',
      });
      // Keeps moon from contacting other hosts, for example to check for updates.
      const env = { CAIRN_CACHE_TOKEN: 'any', MOON_TOOLCHAIN_FORCE_GLOBALS: 'true', PROTO_OFFLINE: 'true' };
      await runTool(place, 'git', ['init', '-q', '.']);
      const someone = ['-c', 'user.name=a', '-c', 'user.email=a@example.org'];
      await runTool(place, 'git', [...someone, 'commit', '-q', '--allow-empty', '-m', 'a']);
      await runTool(place, moon, ['run', 'app:build'], env);
      await forget(join(place, 'app/out'), join(place, '.moon/cache'));
      expect(await runTool(place, moon, ['run', 'app:build'], env)).toContain('cached from remote');
      expect(await readFile(join(place, 'app/out'), 'utf8')).toBe('made');
    });

    it('Turborepo', async () => {
      const place = await workspace('turbo', {
        'package.json': json({ name: 'web', private: true, packageManager: 'npm@10.0.0', workspaces: ['app'] }),
        'package-lock.json': json({ name: 'web', lockfileVersion: 3, packages: {} }),
        'turbo.json': json({ tasks: { build: { outputs: ['dist/**'] } } }),
        'app/package.json': json({ name: 'app', scripts: { build: 'mkdir -p dist && echo made > dist/out' } }),
      });
      const env = { TURBO_API: server.url, TURBO_TOKEN: 'any', TURBO_TEAM: 'web' };
      const build = () => runTool(place, join(tools, '.bin/turbo'), ['run', 'build'], env);
      await build();
      await forget(
        join(place, '.turbo'),
        join(place, 'node_modules'),
        join(place, 'app/dist'),
        join(place, 'app/.turbo'),
      );
      expect(await build()).toContain('FULL TURBO');
      expect(await readFile(join(place, 'app/dist/out'), 'utf8')).toBe('made\n');
    });

    it('Nx', async () => {
      const place = await workspace('nx', {
        'package.json': json({ name: 'web', private: true }),
        'nx.json': json({ analytics: false, neverConnectToCloud: true }),
        'project.json': json({
          name: 'app',
          targets: {
            build: { command: 'mkdir -p dist && echo made > dist/out', cache: true, outputs: ['{projectRoot}/dist'] },
          },
        }),
      });
      const env = {
        NX_SELF_HOSTED_REMOTE_CACHE_SERVER: `${server.url}/nx/web`,
        NX_SELF_HOSTED_REMOTE_CACHE_ACCESS_TOKEN: 'any',
        ...{ NX_DAEMON: 'false', NX_NO_CLOUD: 'true', NX_TUI: 'false' },
      };
      await symlink(tools, join(place, 'node_modules'));
      const build = () => runTool(place, join(tools, '.bin/nx'), ['run', 'app:build'], env);
      await build();
      await forget(join(place, '.nx'), join(place, 'dist'));
      expect(await build()).toContain('read the output from the cache');
      expect(await readFile(join(place, 'dist/out'), 'utf8')).toBe('made\n');
    });
  },
);

describeWith('ccache', 'ccache', installed('ccache'), () => {
  it.each(['flat', 'subdirs', 'bazel'])('with the layout %s', async (layout) => {
    const place = await workspace(`ccache-${layout}`, { 'a.c': `int ${layout}(void) { return 1; }\n` });
    const env = {
      CCACHE_DIR: join(place, 'local'),
      CCACHE_REMOTE_STORAGE: `${server.url}/cache/ccache-${layout}|layout=${layout}`,
      CCACHE_REMOTE_ONLY: 'true',
    };
    const compile = () => runTool(place, 'ccache', ['gcc', '-c', 'a.c', '-o', 'a.o'], env);
    await compile();
    const made = await readFile(join(place, 'a.o'));
    await forget(join(place, 'a.o'), join(place, 'local'));
    await compile();
    expect((await readFile(join(place, 'a.o'))).equals(made)).toBe(true);
    expect(await runTool(place, 'ccache', ['--print-stats'], env)).toMatch(/^remote_storage_hit\t[1-9]/m);
  });
});

describeWith('Gradle', 'gradle', installed('gradle'), () => {
  it('stores the output of a task, and gets a cache hit', async () => {
    const place = await workspace('gradle', {
      'settings.gradle': `buildCache {
        local(DirectoryBuildCache) { enabled = false }
        remote(HttpBuildCache) { url = '${server.url}/cache/gradle/'; push = true }
      }`,
      'build.gradle': `task make {
        outputs.file 'made'
        outputs.cacheIf { true }
        doLast { file('made').text = 'made' }
      }`,
    });
    const home = join(place, 'home');
    const build = () =>
      runTool(place, 'gradle', ['--no-daemon', '--build-cache', '--console=plain', 'make'], {
        GRADLE_USER_HOME: home,
      });
    expect(await build()).not.toContain('FROM-CACHE');
    await forget(home, join(place, '.gradle'), join(place, 'made'));
    expect(await build()).toContain('FROM-CACHE');
    expect(await readFile(join(place, 'made'), 'utf8')).toBe('made');
  });
});

describeWith('git-lfs', 'git-lfs', installed('git-lfs'), () => {
  it('pushes, and fetches again', async () => {
    const place = await workspace('lfs', { 'large.bin': 'a large file' });
    const git = (...args: string[]) => runTool(place, 'git', args, { HOME: directory });
    await git('init', '-q', '-b', 'main', '.');
    await git('init', '-q', '--bare', join(directory, 'lfs-origin'));
    for (const [name, value] of [
      ['user.name', 'a'],
      ['user.email', 'a@example.org'],
      ['lfs.url', `${server.url}/lfs/team/project`],
    ]) {
      await git('config', name!, value!);
    }
    await git('lfs', 'install', '--local');
    await git('lfs', 'track', '*.bin');
    await git('add', '.');
    await git('commit', '-q', '-m', 'a');
    await git('remote', 'add', 'origin', join(directory, 'lfs-origin'));
    await git('push', '-q', 'origin', 'main');
    await forget(join(place, '.git/lfs/objects'), join(place, 'large.bin'));
    await git('lfs', 'fetch');
    await git('checkout', '--', 'large.bin');
    expect(await readFile(join(place, 'large.bin'), 'utf8')).toBe('a large file');
  });
});

describeWith('Nix', 'nix', installed('nix'), () => {
  it('copies a path to the cache, and back', async () => {
    const place = await workspace('nix', { content: 'made' });
    const env = {
      ...{ NIX_STATE_DIR: join(place, 'var'), NIX_STORE_DIR: join(place, 'store'), NIX_LOG_DIR: join(place, 'log') },
      ...{
        NIX_CONF_DIR: place,
        NIX_CONFIG: 'experimental-features = nix-command\nbuild-users-group =\nsubstituters =',
        HOME: place,
      },
    };
    const nix = async (...args: string[]) => (await runTool(place, 'nix', args, env)).trim();
    const cache = `${server.url}/cache/nix`;
    const path = await nix('store', 'add-file', join(place, 'content'));
    await nix('copy', '--to', cache, path);
    await nix('store', 'delete', path);
    await nix('copy', '--no-check-sigs', '--from', cache, path);
    await copyFile(path, join(place, 'back'));
    expect(await readFile(join(place, 'back'), 'utf8')).toBe('made');
  });
});
