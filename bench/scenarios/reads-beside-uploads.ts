// Latency of small HTTP/1.1 reads during six durable uploads, on Cairn and bazel-remote.

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { type Effort, median } from '../harness.js';
import { type Wrk, wrk } from '../load.js';
import { killOnExit } from '../processes.js';
import { describeMissing, findProgram } from '../programs.js';
import { withToken } from '../secured-cairn.js';

const uploadsInFlight = 6;
const uploadMebibytes = 16;
/** Of bazel-remote's latency during uploads. */
const fractionMax = 0.5;
const title = `## Latency: small reads while ${uploadsInFlight} uploads are written and synced`;

/** `ours` and `theirs` are the URLs of a small blob on each server. */
export async function readsBesideUploads(
  ours: Pick<Wrk, 'url' | 'headers'>,
  theirs: string | undefined,
  seconds: number,
  { runs }: Effort,
): Promise<string> {
  if (findProgram('wrk') === undefined) return `${title}\n\n${describeMissing('wrk')}\n`;
  const servers = [
    { name: `Cairn, ${withToken}`, ...ours },
    ...(theirs ? [{ name: 'bazel-remote, by default (zstd)', url: theirs, headers: {} }] : []),
  ];
  const waits = servers.map(() => ({ alone: [] as number[], beside: [] as number[] }));
  for (let round = 0; round < runs; round++) {
    for (const [index, { url, headers }] of servers.entries()) {
      const wait = async () => (await wrk({ url, headers, connections: 4, seconds })).p99Milliseconds;
      waits[index]!.alone.push(await wait());
      const uploads = await startUploads(new URL(url).origin, url === theirs, headers);
      waits[index]!.beside.push(await wait());
      if (!uploads.kill()) throw new Error(`an upload to ${url} has failed`);
    }
  }
  const rows = servers.map(({ name, url }, index) => {
    const [alone, beside] = [median(waits[index]!.alone), median(waits[index]!.beside)];
    const fraction = beside / median(waits.at(-1)!.beside);
    const verdict = `≤ ${fractionMax}${fraction > fractionMax ? ' **missed**' : ''} × bazel-remote: ${fraction.toFixed(2)}`;
    const budget = url === ours.url && theirs !== undefined ? verdict : '';
    return `| ${name} | ${alone.toFixed(2)} | ${beside.toFixed(2)} | ${(beside / alone).toFixed(2)} | ${budget} |`;
  });
  return [
    title,
    '',
    `GETs of 4 KiB from wrk, 4 connections; new blobs of ${uploadMebibytes} MiB from a Node process, durable.`,
    '',
    '| p99 latency, ms | alone | during uploads | ratio | budget |',
    '|---|---:|---:|---:|---|',
    ...rows,
    '',
  ].join('\n');
}

/** Starts a process that uploads new blobs until it is killed. Resolves once the first is stored. */
async function startUploads(origin: string, bySha256: boolean, headers: Wrk['headers'] = {}): Promise<ChildProcess> {
  // Only the last bytes of each blob change, so that the client's SHA-256 is cheap.
  const program = `
    const { createHash, randomBytes } = require('node:crypto');
    const start = randomBytes(${uploadMebibytes * 2 ** 20 - 32});
    const ofStart = createHash('sha256').update(start);
    async function upload() {
      for (;;) {
        const end = randomBytes(32);
        const [method, path] = ${bySha256} ? ['PUT', '/cas/' + ofStart.copy().update(end).digest('hex')] : ['POST', '/blobs'];
        const response = await fetch(${JSON.stringify(origin)} + path, { method, headers: ${JSON.stringify(headers)}, body: Buffer.concat([start, end]) });
        if (!response.ok) throw new Error(await response.text());
        await response.text();
        process.send('stored');
      }
    }
    for (let i = 0; i < ${uploadsInFlight}; i++) upload();
  `;
  const child = spawn(process.execPath, ['-e', program], { stdio: ['ignore', 'ignore', 'inherit', 'ipc'] });
  killOnExit(child);
  await Promise.race([once(child, 'message'), once(child, 'exit')]);
  return child;
}
