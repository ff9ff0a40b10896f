// The builds whose requests `record.ts` records, with each tool set up as docs/guides/build-tools.md says. The compilers build
// LevelDB and a part of Go's library. The task runners have one task for each module of Cairn, which outputs its compiled code.

import { execFile } from 'node:child_process';
import { mkdir, readdir, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { freePorts } from '../../test/support/network/free-ports.js';
import { concurrently } from '../harness.js';
import { cairn } from '../processes.js';
import type { Tool } from './trace.js';

export interface BuildJob {
  /** Empty, and the same path for each build. */
  readonly directory: string;
  readonly url: string;
  readonly token: string;
  /** The `node_modules` that has Turborepo and Nx. */
  readonly packages: string;
}

const parallelCount = 4;
const project = fileURLToPath(new URL('../../../', import.meta.url));
const levelDb = join(project, 'node_modules/classic-level/deps/leveldb/leveldb-1.20');
const modules = ['api', 'backup', 'base', 'cli', 'client', 'cluster', 'format', 'gen', 'lib', 'meta', 'names', 'store'];
const copyCommand = (name: string) => `cp -r "${project}dist/${name}" out`;
const quiet = {
  CI: 'true',
  DO_NOT_TRACK: '1',
  TURBO_TELEMETRY_DISABLED: '1',
  TURBO_NO_UPDATE_NOTIFIER: '1',
  npm_config_update_notifier: 'false',
};

type Run = (...args: string[]) => Promise<string>;

function runner(cwd: string, program: string, env: NodeJS.ProcessEnv): Run {
  return async (...args) =>
    (await promisify(execFile)(program, args, { cwd, env: { ...process.env, ...quiet, ...env } })).stdout;
}

const versionIn = (text: string) => /\d+\.\d+(\.\d+)?/.exec(text)![0];

async function writeFiles(directory: string, files: Record<string, string | object>): Promise<void> {
  for (const [name, content] of Object.entries(files)) {
    await mkdir(dirname(join(directory, name)), { recursive: true });
    await writeFile(join(directory, name), typeof content === 'string' ? content : JSON.stringify(content));
  }
}

async function compileLevelDb(launch: Run): Promise<void> {
  const names = await readdir(levelDb, { recursive: true });
  const sources = names.filter((name) => /^(db|table|util)\/.*\.cc$/.test(name) && !/test|bench|\/c\./.test(name));
  const flags = ['-g', '-DLEVELDB_PLATFORM_POSIX', `-I${levelDb}`, `-I${levelDb}/include`];
  await concurrently(parallelCount, sources.length, async (at) => {
    await launch('g++', ...flags, '-c', join(levelDb, sources[at]!), '-o', `${at}.o`);
  });
}

/** Each resolves with the name and the version of its program. */
export const realBuilds: Record<Tool, (job: BuildJob) => Promise<string>> = {
  async ccache({ directory, url, token }) {
    const ccache = runner(directory, 'ccache', {
      CCACHE_DIR: join(directory, 'local'),
      CCACHE_REMOTE_STORAGE: `${url}/cache/ccache|bearer-token=${token}`,
    });
    await compileLevelDb(ccache);
    return `ccache ${versionIn(await ccache('--version'))}`;
  },

  async sccache({ directory, url, token }) {
    const sccache = runner(directory, 'sccache', {
      SCCACHE_WEBDAV_ENDPOINT: `${url}/cache/sccache`,
      SCCACHE_WEBDAV_TOKEN: token,
      SCCACHE_SERVER_PORT: `${await freePorts(1)}`,
      SCCACHE_CONF: join(directory, 'none'),
    });
    await sccache('--start-server');
    await compileLevelDb(sccache).finally(() => sccache('--stop-server'));
    return `sccache ${versionIn(await sccache('--version'))}`;
  },

  async gradle({ directory, url, token }) {
    const taskOf = (name: string) => `tasks.register('make', Copy) {
      from '${project}dist/${name}'
      into 'out'
      outputs.cacheIf { true }
    }`;
    await writeFiles(directory, {
      'settings.gradle': `include ${modules.map((name) => `'${name}'`)}
        buildCache {
          remote(HttpBuildCache) {
            url = '${url}/cache/gradle/'
            push = true
            credentials { username = 'token'; password = '${token}' }
          }
        }`,
      ...Object.fromEntries(modules.map((name) => [`${name}/build.gradle`, taskOf(name)])),
    });
    const gradle = runner(directory, 'gradle', { GRADLE_USER_HOME: join(directory, 'home') });
    await gradle('--no-daemon', '--build-cache', '--parallel', `--max-workers=${parallelCount}`, 'make');
    return `Gradle ${versionIn(await gradle('--version'))}`;
  },

  async turborepo({ directory, url, token, packages }) {
    const packageOf = (name: string) => ({ name, scripts: { build: copyCommand(name) } });
    await writeFiles(directory, {
      'package.json': { name: 'web', private: true, packageManager: 'npm@10.0.0', workspaces: modules },
      'package-lock.json': { name: 'web', lockfileVersion: 3, packages: {} },
      'turbo.json': { tasks: { build: { outputs: ['out/**'] } } },
      ...Object.fromEntries(modules.map((name) => [`${name}/package.json`, packageOf(name)])),
    });
    const env = { TURBO_API: url, TURBO_TOKEN: token, TURBO_TEAM: 'web' };
    const turbo = runner(directory, join(packages, '.bin/turbo'), env);
    await turbo('run', 'build', `--concurrency=${parallelCount}`);
    return `Turborepo ${versionIn(await turbo('--version'))}`;
  },

  async nx({ directory, url, token, packages }) {
    const projectOf = (name: string) => {
      const build = { command: copyCommand(name), options: { cwd: name }, cache: true, outputs: ['{projectRoot}/out'] };
      return { name, targets: { build } };
    };
    await writeFiles(directory, {
      'package.json': { name: 'web', private: true },
      'nx.json': { analytics: false, neverConnectToCloud: true },
      ...Object.fromEntries(modules.map((name) => [`${name}/project.json`, projectOf(name)])),
    });
    await symlink(packages, join(directory, 'node_modules'));
    const nx = runner(directory, join(packages, '.bin/nx'), {
      NX_SELF_HOSTED_REMOTE_CACHE_SERVER: url,
      NX_SELF_HOSTED_REMOTE_CACHE_ACCESS_TOKEN: token,
      NX_DAEMON: 'false',
      NX_NO_CLOUD: 'true',
      HOME: directory,
    });
    await nx('run-many', '--targets=build', `--parallel=${parallelCount}`);
    return `Nx ${versionIn(await nx('--version'))}`;
  },

  async gocacheprog({ directory, url, token }) {
    const go = runner(directory, 'go', {
      GOCACHEPROG: `"${process.execPath}" "${cairn}" gocacheprog`,
      CAIRN_SERVER: url,
      CAIRN_TOKEN: token,
      XDG_CACHE_HOME: directory,
      GOCACHE: join(directory, 'go'),
      GOTOOLCHAIN: 'local',
      GOPROXY: 'off',
    });
    await go('build', '-trimpath', `-p=${parallelCount}`, 'fmt');
    return `Go ${versionIn(await go('version'))}`;
  },
};
