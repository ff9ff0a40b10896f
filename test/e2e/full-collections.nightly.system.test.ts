// Counts V8's full garbage collections during one large transfer by each command, in the command and in its server,
// and during a cold read from a bucket or an upstream.

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { randomFillSync } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { formatHash } from '../../src/base/digest.js';
import { hashFile } from '../../src/client/local/hash-file.js';
import { startSeaweed, weedProgram } from '../support/bucket/seaweedfs.js';
import { useAuthority } from '../support/network/certificates.js';
import { finished } from '../support/processes/cairn-process.js';
import { projectRoot } from '../support/runner/project-root.js';
import { describeWith } from '../support/runner/shared.js';
import { testDirectory } from '../support/servers/tiers.js';

const authority = useAuthority();
const mebibytes = 384;
/** Five for each GiB, and two for the start of the process. */
const collectionsMax = 2 + Math.ceil((5 * mebibytes) / 1024);

/** Omits the collections that V8 starts by a timer, in order to shrink the heap. */
const countCollections = (trace: string) => trace.match(/ms: Mark-(Compact|sweep) (?!\(reduce\))/g)?.length ?? 0;

function spawnTraced(args: readonly string[], cwd: string, variables = {}): ChildProcessWithoutNullStreams {
  // A busy machine must not make the link look slow.
  const env = { CAIRN_COMPRESSION: 'never', CAIRN_CA: authority.ca, XDG_CACHE_HOME: cwd, XDG_CONFIG_HOME: cwd };
  return spawn(process.execPath, ['--trace-gc', join(projectRoot, 'bin/cairn'), ...args], {
    cwd,
    env: { ...env, ...variables },
  });
}

async function writeRandom(path: string): Promise<void> {
  const file = await open(path, 'w');
  const piece = Buffer.alloc(2 ** 20);
  for (let count = 0; count < mebibytes; count++) await file.writeFile(randomFillSync(piece));
  await file.close();
}

async function serve(directory: string, flags: readonly string[], variables = {}) {
  const server = spawnTraced(['serve', '--listen', '127.0.0.1:0', ...flags], directory, variables);
  const closed = once(server, 'close');
  const stop = (signal: NodeJS.Signals) => {
    server.kill(signal);
    return closed;
  };
  onTestFinished(async () => void (await stop('SIGKILL')));
  let trace = '';
  server.stdout.on('data', (bytes) => (trace += bytes));
  server.stderr.resume();
  const url = () => /listening on (\S+)\n/.exec(trace)?.[1];
  await expect.poll(url, { timeout: 60_000 }).toBeDefined();
  return { url: url()!, collections: () => countCollections(trace), stop };
}

type Server = Awaited<ReturnType<typeof serve>>;

/** Stores a blob on one server, and reads it through the server that `startCold` returns. */
async function expectCheapColdRead(directory: string, origin: Server, startCold: () => Promise<Server>): Promise<void> {
  const cairn = async ({ url }: Server, ...args: string[]) => {
    const { code, stderr } = await finished(spawnTraced([...args, '--server', url], directory));
    expect(code, stderr).toBe(0);
  };
  await writeRandom(join(directory, 'in'));
  const digest = await hashFile(join(directory, 'in'));
  await cairn(origin, 'put', 'in');
  const cold = await startCold();
  const before = cold.collections();
  await cairn(cold, 'get', formatHash(digest.hash), '-o', 'out');
  expect(cold.collections() - before).toBeLessThanOrEqual(collectionsMax);
  expect(await hashFile(join(directory, 'out'))).toEqual(digest);
}

it('reads through a tier with few full collections', { timeout: 300_000 }, async () => {
  const directory = await testDirectory();
  const origin = await serve(directory, ['--data', 'origin']);
  const flags = ['--data', 'tier', '--upstream', origin.url, '--max-size', '4GiB'];
  await expectCheapColdRead(directory, origin, () => serve(directory, flags));
});

it('stores concurrent files of a few socket reads each with few full collections', async () => {
  const server = await serve(await testDirectory(), ['--data', 'data', '--workers', '1']);
  const putMany = async (_: unknown, lane: number) => {
    const body = Buffer.alloc(2 ** 18);
    for (let at = 0; at < mebibytes / 4; at++)
      await (await fetch(`${server.url}/files/${lane}-${at}`, { method: 'PUT', body: randomFillSync(body) })).text();
  };
  const before = server.collections();
  await Promise.all(Array.from({ length: 16 }, putMany));
  expect((await fetch(`${server.url}/files/0-0`, { method: 'HEAD' })).status).toBe(200);
  expect(server.collections() - before).toBeLessThanOrEqual(collectionsMax);
});

describeWith('on a bucket', 'weed', weedProgram, (weed) => {
  it('reads a cold blob with few full collections', { timeout: 300_000 }, async () => {
    const [directory, bucket] = [await testDirectory(), await startSeaweed(weed)];
    onTestFinished(() => bucket.stop());
    const flags = ['--data', 'data', '--store', 's3://cairn/cold', '--cache-size', '64MiB'];
    const origin = await serve(directory, flags, bucket.variables);
    await expectCheapColdRead(directory, origin, async () => {
      await origin.stop('SIGTERM');
      return serve(directory, flags, bucket.variables);
    });
  });
});

it.each([false, true])(
  'moves a large file with few full collections, with TLS: %s',
  { timeout: 300_000 },
  async (isTls) => {
    const directory = await testDirectory();
    const tls = isTls ? ['--tls-cert', authority.server.cert, '--tls-key', authority.server.key] : [];
    const server = await serve(directory, ['--data', 'data', ...tls]);

    /** Returns the first word that the command prints. */
    async function run(...args: string[]): Promise<string> {
      const before = server.collections();
      const { code, stdout, stderr } = await finished(spawnTraced([...args, '--server', server.url], directory));
      expect(code, stderr).toBe(0);
      expect.soft(countCollections(stdout), `the command: ${args.join(' ')}`).toBeLessThanOrEqual(collectionsMax);
      expect.soft(server.collections() - before, `the server: ${args.join(' ')}`).toBeLessThanOrEqual(collectionsMax);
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
