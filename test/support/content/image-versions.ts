// Many versions of a small image, which share their chunks, and a count of the bytes that a job reads (Linux only).

import { existsSync, readFileSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Digest } from '../../../src/base/digest.js';
import { connect } from '../../../src/client/connect.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { type RunOptions, runCairn } from '../processes/cairn-process.js';
import { seededRandom } from '../simulation/random.js';

export const imageFlags = ['--chunking', 'fastcdc:128KiB'];
export const imageChunking = { kind: 'fastcdc', averageBytes: 128 * 1024 } as const;
export const ioCounters = existsSync('/proc/self/io') ? '/proc' : undefined;
/** What a job may read, beside the stored size. */
export const readFactorMax = 2.5;

export interface Image {
  /** The first version. No edit touches its last MiB. */
  readonly bytes: Buffer;
  readonly digests: readonly Digest[];
  readonly storedBytes: number;
}

/** Throws unless the command succeeds. */
export async function succeed(args: readonly string[], options: RunOptions = {}): Promise<string> {
  const { code, stdout, stderr } = await runCairn(args, options);
  if (code !== 0) throw new Error(`${args.join(' ')} ended with ${code}: ${stdout}${stderr}`);
  return stdout;
}

/** Syncs 16 versions of 4 MiB as the tree `vm`. They take about a tenth of their size. */
export async function syncImage(server: string, directory: string, release: RunOptions = {}): Promise<Image> {
  const bytes = Buffer.from(seededRandom(1).bytes(4 * 2 ** 20));
  const [edited, digests] = [Buffer.from(bytes), [] as Digest[]];
  const options = { ...release, server, cwd: directory, env: { XDG_CACHE_HOME: join(directory, 'cache') } };
  await mkdir(join(directory, 'vm'));
  for (let version = 0; version < 16; version++) {
    if (version > 0) edited.write(`edit ${version}`, version * 190_000);
    await writeFile(join(directory, 'vm/disk.img'), edited);
    await succeed(['sync', 'vm', '--name', 'vm'], options);
    digests.push(digestBlob(edited));
  }
  await succeed(['gc'], options);
  return { bytes, digests, storedBytes: await storedBytesOf(server) };
}

export async function storedBytesOf(server: string): Promise<number> {
  const client = connect(server);
  const { bytes = 0, storedBytes = bytes } = await client.usage().finally(() => client.close());
  return storedBytes;
}

/** Throws unless the server has all versions, and sends the first and the last one intact. */
export async function checkVersions(server: string, { digests }: Image): Promise<void> {
  const client = connect(server);
  try {
    if ((await client.stat(digests.map(({ hash }) => hash))).includes(undefined))
      throw new Error('a version is missing');
    // The client verifies what it downloads.
    for (const digest of [digests[0]!, digests.at(-1)!]) await client.bytes(digest);
  } finally {
    client.close();
  }
}

const readIn = (counters: string) => Number(/rchar: (\d+)/.exec(counters)![1]);

/** From files and sockets, since the process has started. */
export const bytesReadBy = (pid: number) => readIn(readFileSync(`/proc/${pid}/io`, 'utf8'));

/** The most that one of these processes reads during the job. */
export async function mostRead(pids: readonly number[], job: () => Promise<unknown>): Promise<number> {
  const before = pids.map(bytesReadBy);
  await job();
  return Math.max(...pids.map((pid, at) => bytesReadBy(pid) - before[at]!));
}

/** What a command reads, including its own code. A shell's counters include those of the children that it has waited for. */
export async function readByCommand(args: readonly string[], server?: string): Promise<number> {
  const entry = ['sh', '-c', '"$@" && cat /proc/$$/io', 'sh'];
  return readIn(await succeed(args, { server, entry, ownProcess: true }));
}
