// A local PostgreSQL server for demos and tests. It listens only on loopback, and requires a password.

import { execFile, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { existsSync, readdirSync, realpathSync } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { type LocalProcess, localProcess } from './local-process.js';

const run = promisify(execFile);
const password = randomBytes(16).toString('hex');

/** PostgreSQL refuses to run as root. */
export const postgresUser = process.getuid?.() === 0 ? { uid: 65534, gid: 65534 } : undefined;

/** The directory of PostgreSQL's programs: on PATH, or where Debian installs them. Undefined if there is none. */
export function findPostgres(): string | undefined {
  const debian = '/usr/lib/postgresql';
  const versions = existsSync(debian) ? readdirSync(debian).map((version) => join(debian, version, 'bin')) : [];
  const folders = [...(process.env.PATH ?? '').split(':'), ...versions];
  const program = folders.map((folder) => join(folder, 'postgres')).find(existsSync);
  return program && dirname(realpathSync(program));
}

/** Its first start creates a database in `directory`. As root, it lets other users traverse the parent directory. */
export function postgresServer(programs: string, directory: string, port: number): LocalProcess {
  const data = join(directory, 'data');
  const address = ['-h', '127.0.0.1', '-p', `${port}`];
  const server = localProcess({
    url: `postgres://cairn:${password}@127.0.0.1:${port}/postgres`,
    directory,
    user: postgresUser,
    command: [join(programs, 'postgres'), '-D', data, ...address, '-k', '', '-c', 'dynamic_shared_memory_type=mmap'],
    isServing: () => run(join(programs, 'pg_isready'), address).then(() => true),
  });
  let isRunning = false;
  /** Each connection has a process, in a process group of its own. */
  const signalChildren = (signal: string) => spawnSync('pkill', [`-${signal}`, '-P', `${server.pid}`]);
  const thaw = () => {
    signalChildren('CONT');
    server.thaw();
  };
  return {
    url: server.url,
    get pid() {
      return server.pid;
    },
    async start() {
      await prepare(programs, directory);
      await server.start();
      isRunning = true;
    },
    async kill() {
      // An immediate shutdown writes nothing, like a crash, but also ends the children and frees the shared memory.
      if (isRunning && spawnSync('kill', ['-QUIT', `${server.pid}`]).status === 0) {
        thaw();
        while (existsSync(join(data, 'postmaster.pid'))) await delay(10);
      }
      isRunning = false;
      await server.kill();
    },
    freeze() {
      server.freeze();
      signalChildren('STOP');
    },
    thaw,
  };
}

/** The directory may be new, or a copy of a running server's. */
async function prepare(programs: string, directory: string): Promise<void> {
  await mkdir(directory, { recursive: true, mode: 0o700 });
  await writeFile(join(directory, 'password'), password);
  await rm(join(directory, 'data/postmaster.pid'), { force: true });
  if (postgresUser !== undefined) {
    await run('chmod', ['o+x', dirname(directory)]);
    await run('chown', ['-R', `${postgresUser.uid}:${postgresUser.gid}`, directory]);
  }
  if (existsSync(join(directory, 'data'))) return;
  const flags = ['--username=cairn', '--pwfile=password', '--auth=scram-sha-256', '--no-locale', '--no-sync'];
  await run(join(programs, 'initdb'), [...flags, 'data'], { cwd: directory, ...postgresUser });
}
