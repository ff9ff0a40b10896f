// A server with accounts and all gateways, and directories in which real build tools run against it.

import { spawnSync } from 'node:child_process';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { connect } from '../../../src/client/connect.js';
import { password } from '../../support/access/accounts.js';
import { startCairnServer } from '../../support/processes/cairn-process.js';
import { run } from '../toolchains.js';

export interface Workspace {
  readonly path: string;
  /** Returns the program's output. Throws unless it exits with one of the codes. */
  run(program: string, args: readonly string[], env?: NodeJS.ProcessEnv, codes?: readonly number[]): Promise<string>;
}

export interface Workbench {
  readonly url: string;
  /** By account. None has a password. `ci` and `artist` are writers, and `developer` is a reader. */
  readonly tokens: Readonly<Record<'ci' | 'artist' | 'developer', string>>;
  /** Lets callers without credentials read this namespace. */
  publish(namespace: string): Promise<void>;
  /** Makes a new directory with these files. */
  workspace(files?: Readonly<Record<string, string>>): Promise<Workspace>;
  close(): Promise<void>;
}

const quiet = {
  DO_NOT_TRACK: '1',
  TURBO_TELEMETRY_DISABLED: '1',
  TURBO_NO_UPDATE_NOTIFIER: '1',
  CI: 'true',
  NO_COLOR: '1',
};

export const isLinuxOnX64 = process.platform === 'linux' && process.arch === 'x64';

export const hasVersion = (version: RegExp, program: string, flag: string) =>
  version.test(`${spawnSync(program, [flag]).stdout}`) || undefined;

/** Whether Maven is at least 3.10, and runs on at least Java 25. */
export const hasMaven = () =>
  hasVersion(/Maven (3\.\d\d|[4-9])\..*Java version: (2[5-9]|[3-9]\d)/s, 'mvn', '--version');

export const hasGradle = () => hasVersion(/Gradle (9|\d\d)\./, 'gradle', '--version');
export const gradleFlags = ['--no-daemon', '--build-cache', '--console=plain'];
export const gradleEnv = ({ path }: Workspace) => ({
  GRADLE_USER_HOME: path,
  JAVA_TOOL_OPTIONS: '-XX:TieredStopAtLevel=1',
});

export async function openWorkbench(sizeFlags = ['--max-size', '1GiB']): Promise<Workbench> {
  const directory = await mkdtemp(join(tmpdir(), 'cairn-build-tools-'));
  // A fork's moon reads its outputs by digest.
  const flags = ['--gateway', 'all', '--workers', '3', '--public-blobs', ...sizeFlags];
  const server = await startCairnServer(['--data', join(directory, 'data'), ...flags]);
  return {
    url: server.url,
    tokens: await createTokens(server.url),
    async publish(namespace) {
      const client = connect(server.url, { user: 'root', password });
      await (await client.access()).setNamespace({ namespace, isPublic: true }).finally(() => client.close());
    },
    async workspace(files = {}) {
      const path = await mkdtemp(join(directory, 'workspace-'));
      for (const [name, text] of Object.entries(files)) {
        await mkdir(dirname(join(path, name)), { recursive: true });
        await writeFile(join(path, name), text);
      }
      return {
        path,
        async run(program, args, env = {}, codes = [0]) {
          const { stdout, stderr } = await run(program, args, codes, {
            cwd: path,
            env: { ...process.env, ...quiet, ...env },
          });
          return stdout + stderr;
        },
      };
    },
    async close() {
      await server.stop();
      await rm(directory, { recursive: true, force: true });
    },
  };
}

export async function createTokens(url: string): Promise<Workbench['tokens']> {
  const open = connect(url);
  await (await open.accounts()).addAccount({ name: 'root', roles: ['admin'], password });
  open.close();
  const client = connect(url, { user: 'root', password });
  const accounts = await client.accounts();
  const tokenOf = async (name: string, role: 'reader' | 'writer') => {
    await accounts.addAccount({ name, roles: [role] });
    return (await accounts.createToken({ account: name })).token;
  };
  const tokens = {
    ci: await tokenOf('ci', 'writer'),
    artist: await tokenOf('artist', 'writer'),
    developer: await tokenOf('developer', 'reader'),
  };
  client.close();
  return tokens;
}
