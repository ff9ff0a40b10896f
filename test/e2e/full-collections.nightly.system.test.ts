// Counts V8's full garbage collections during one large transfer by each command, in the command and in its server.

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { randomFillSync } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { hashFile } from '../../src/client/local/hash-file.js';
import { finished } from '../support/cairn-process.js';
import { useAuthority } from '../support/certificates.js';
import { projectRoot } from '../support/project-root.js';
import { testDirectory } from '../support/tiers.js';

const authority = useAuthority();
const mebibytes = 384;
/** Five for each GiB, and two for the start of the process. */
const collectionsMax = 2 + Math.ceil((5 * mebibytes) / 1024);

/** Omits the collections that V8 starts by a timer, in order to shrink the heap. */
const countCollections = (trace: string) => trace.match(/ms: Mark-(Compact|sweep) (?!\(reduce\))/g)?.length ?? 0;

function spawnTraced(args: readonly string[], cwd: string): ChildProcessWithoutNullStreams {
  // A busy machine must not make the link look slow.
  const env = { CAIRN_COMPRESSION: 'never', CAIRN_CA: authority.ca, XDG_CACHE_HOME: cwd, XDG_CONFIG_HOME: cwd };
  return spawn(process.execPath, ['--trace-gc', join(projectRoot, 'bin/cairn'), ...args], { cwd, env });
}

async function writeRandom(path: string): Promise<void> {
  const file = await open(path, 'w');
  const piece = Buffer.alloc(2 ** 20);
  for (let count = 0; count < mebibytes; count++) await file.writeFile(randomFillSync(piece));
  await file.close();
}

it.each([false, true])(
  'moves a large file with few full collections, with TLS: %s',
  { timeout: 300_000 },
  async (isTls) => {
    const directory = await testDirectory();
    const tls = isTls ? ['--tls-cert', authority.server.cert, '--tls-key', authority.server.key] : [];
    const server = spawnTraced(['serve', '--data', 'data', '--listen', '127.0.0.1:0', ...tls], directory);
    const closed = once(server, 'close');
    onTestFinished(async () => {
      server.kill('SIGKILL');
      await closed;
    });
    let trace = '';
    server.stdout.on('data', (bytes) => (trace += bytes));
    server.stderr.resume();
    const url = () => /listening on (\S+)\n/.exec(trace)?.[1];
    await expect.poll(url, { timeout: 60_000 }).toBeDefined();

    /** Returns the first word that the command prints. */
    async function run(...args: string[]): Promise<string> {
      const before = countCollections(trace);
      const { code, stdout, stderr } = await finished(spawnTraced([...args, '--server', url()!], directory));
      expect(code, stderr).toBe(0);
      expect.soft(countCollections(stdout), `the command: ${args.join(' ')}`).toBeLessThanOrEqual(collectionsMax);
      expect
        .soft(countCollections(trace) - before, `the server: ${args.join(' ')}`)
        .toBeLessThanOrEqual(collectionsMax);
      return /^[^[\s]\S*/m.exec(stdout)?.[0] ?? '';
    }

    await mkdir(join(directory, 'in'));
    for (const roundTrip of [
      async () => run('get', await run('put', 'in/big'), '-o', 'out/big'),
      async () => run('file', 'get', await run('file', 'put', 'in/big'), '-o', 'out/big'),
      async () => run('checkout', await run('sync', 'in'), 'out'),
    ]) {
      await writeRandom(join(directory, 'in/big'));
      await mkdir(join(directory, 'out'));
      await roundTrip();
      expect(await hashFile(join(directory, 'out/big'))).toEqual(await hashFile(join(directory, 'in/big')));
      await rm(join(directory, 'out'), { recursive: true });
    }
  },
);
