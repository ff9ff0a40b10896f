// Bazel's remote cache calls, against Cairn and bazel-remote with default settings. Every written blob is new.

import { createHash, randomBytes } from 'node:crypto';
import type { ClientHttp2Session } from 'node:http2';
import { join } from 'node:path';
import { concurrently, type Scenario } from '../harness.js';
import { exchange, grpcHeaders, openSession } from '../http2-client.js';
import { bazelRemoteDurability, spawnBazelRemote } from '../peers/bazel-remote.js';
import {
  actionResultMessage,
  batchUpdateBlobs,
  batchUpdateMessage,
  byteStreamRead,
  byteStreamWrite,
  findMissingBlobs,
  findMissingMessage,
  getActionResult,
  getActionResultMessage,
  readMessage,
  type Sha256Digest,
  updateActionResult,
  writeMessages,
} from '../peers/remote-execution.js';
import { closeAll } from '../processes.js';
import { missingPrograms } from '../programs.js';
import { byDefault, defaultThreads, openCairn } from '../servers.js';

const kib = 1024;
const mib = 1024 * kib;
/** Bytes of data in one message of an upload, as Bazel sends them. */
const pieceBytes = 16 * kib;

interface Blob extends Sha256Digest {
  readonly data: Uint8Array;
}

interface Call {
  readonly path: string;
  readonly messages: readonly Uint8Array[];
}

/** A workload; it yields one row per server. */
interface Work {
  readonly title: string;
  readonly about?: string;
  readonly unit: string;
  /** Work per run, in `unit`. */
  readonly amount: number;
  readonly width: number;
  /** Called before each run; not timed. */
  calls(): readonly Call[];
  /** Setup calls that store the data which `calls` read. */
  readonly stored?: readonly Call[];
}

function makeBlob(size: number): Blob {
  // Repeat a random prefix: generating random bytes is slower than storing them.
  const data = Buffer.alloc(size, randomBytes(Math.min(size, 4 * kib)));
  return { data, size, sha256: createHash('sha256').update(data).digest('hex') };
}

function write(blob: Blob): Call {
  const pieces: Uint8Array[] = [];
  for (let at = 0; at < blob.size; at += pieceBytes) pieces.push(blob.data.subarray(at, at + pieceBytes));
  return { path: byteStreamWrite, messages: writeMessages(blob, pieces) };
}

const many = <T>(count: number, make: (index: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i));

/** `scale` is 1, or less for a quick run. */
export function remoteCacheWorks(scale: number): readonly Work[] {
  const some = (count: number) => Math.max(1, Math.round(scale * count));
  const sizes = [
    { name: '4 KiB', size: 4 * kib, count: some(4000), width: 16 },
    { name: '1 MiB', size: mib, count: some(100), width: 4 },
    { name: '256 MiB', size: Math.max(mib, Math.round(256 * scale) * mib), count: 1, width: 1 },
  ];
  const outputs = many(3, () => makeBlob(4 * kib));
  const actions = many(100, () => makeBlob(100));
  const asked = many(200, () => makeBlob(100));
  const known = asked.filter((_, index) => index % 2 === 0);
  return [
    {
      title: 'GetActionResult',
      about: 'A result with three outputs, all of which are looked up',
      ...{ unit: 'calls', amount: some(10_000), width: 16 },
      stored: [
        ...outputs.map(write),
        ...actions.map((action) => ({ path: updateActionResult, messages: [actionResultMessage(action, outputs)] })),
      ],
      calls: () =>
        many(some(10_000), (index) => ({
          path: getActionResult,
          messages: [getActionResultMessage(actions[index % actions.length]!)],
        })),
    },
    {
      title: 'FindMissingBlobs',
      about: 'Calls of 200 digests, half of them stored',
      ...{ unit: 'digests', amount: some(2000) * asked.length, width: 16 },
      stored: [{ path: batchUpdateBlobs, messages: [batchUpdateMessage(known)] }],
      calls: () => many(some(2000), () => ({ path: findMissingBlobs, messages: [findMissingMessage(asked)] })),
    },
    ...sizes.map(({ name, size, count, width }): Work => {
      const blob = makeBlob(size);
      return {
        ...{ title: `ByteStream.Read, ${name}`, unit: 'MiB', amount: (count * size) / mib, width },
        stored: [write(blob)],
        calls: () => many(count, () => ({ path: byteStreamRead, messages: [readMessage(blob)] })),
      };
    }),
    ...sizes.map(
      ({ name, size, count, width }): Work => ({
        ...{ title: `ByteStream.Write, ${name}`, unit: 'MiB', amount: (count * size) / mib, width },
        about: `Each in messages of 16 KiB; ${bazelRemoteDurability}`,
        calls: () => many(count, () => write(makeBlob(size))),
      }),
    ),
    {
      title: 'BatchUpdateBlobs',
      about: 'Batches of 100 blobs of 4 KiB',
      ...{ unit: 'blobs', amount: some(40) * 100, width: 4 },
      calls: () =>
        many(some(40), () => ({
          path: batchUpdateBlobs,
          messages: [batchUpdateMessage(many(100, () => makeBlob(4 * kib)))],
        })),
    },
  ];
}

export async function remoteCache(directory: string, work: Work): Promise<Scenario> {
  const cairn = await openCairn(join(directory, 'cairn'), defaultThreads, '--gateway=bazel');
  const bazelRemote = await spawnBazelRemote(join(directory, 'bazel-remote'));
  const sessions: ClientHttp2Session[] = [];
  const subject = async (name: string, url: string) => {
    const session = await openSession(url);
    sessions.push(session);
    const run = (calls: readonly Call[], width: number) =>
      concurrently(width, calls.length, async (index) => {
        const { path, messages } = calls[index]!;
        await exchange(session, grpcHeaders(path), messages);
      });
    await run(work.stored ?? [], 1);
    let calls: readonly Call[] = [];
    return {
      name,
      async prepare() {
        calls = work.calls();
      },
      async run() {
        await run(calls, work.width);
        return work.amount;
      },
    };
  };
  const theirs = bazelRemote && (await subject('bazel-remote', bazelRemote.grpcUrl));
  const ours = await subject(`Cairn, ${byDefault}`, cairn.url);
  const about = `${work.about === undefined ? '' : `${work.about}. `}The client is this process, ${work.width} in flight.`;
  return {
    title: `Remote cache: ${work.title}`,
    about,
    unit: work.unit,
    baselineCount: 1,
    missing: missingPrograms(['bazel-remote']),
    subjects: [...(theirs ? [theirs] : []), { ...ours, ...(theirs && { budget: 1 }) }],
    async close() {
      for (const session of sessions) session.close();
      await closeAll([cairn, bazelRemote]);
    },
  };
}
