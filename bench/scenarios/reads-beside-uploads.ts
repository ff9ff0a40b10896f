// How long small reads over HTTP/1.1 wait while six uploads are written and synced, at Cairn and at bazel-remote.

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { type Effort, median } from '../harness.js';
import { wrk } from '../load.js';
import { endWithUs } from '../processes.js';
import { describeMissing, findProgram } from '../programs.js';
import { byDefault } from '../servers.js';

const uploadsAtOnce = 6;
const uploadMebibytes = 16;
const ratioMax = 3;
const title = `## Waiting: small reads while ${uploadsAtOnce} uploads are written and synced`;

/** A section of the report. The addresses are those of a small blob at each server. */
export async function readsBesideUploads(
  ours: string,
  theirs: string | undefined,
  seconds: number,
  { runs }: Effort,
): Promise<string> {
  if (findProgram('wrk') === undefined) return `${title}\n\n${describeMissing('wrk')}\n`;
  const servers = [
    { name: `Cairn, ${byDefault}`, url: ours },
    ...(theirs ? [{ name: 'bazel-remote', url: theirs }] : []),
  ];
  const waits = servers.map(() => ({ alone: [] as number[], beside: [] as number[] }));
  for (let round = 0; round < runs; round++) {
    for (const [index, { url }] of servers.entries()) {
      const wait = async () => (await wrk({ url, connections: 4, seconds })).p99Milliseconds;
      waits[index]!.alone.push(await wait());
      const uploads = await startUploads(new URL(url).origin, url === theirs);
      waits[index]!.beside.push(await wait());
      if (!uploads.kill()) throw new Error(`an upload to ${url} has failed`);
    }
  }
  const rows = servers.map(({ name, url }, index) => {
    const [alone, beside] = [median(waits[index]!.alone), median(waits[index]!.beside)];
    const budget = url === ours ? `≤ ${ratioMax}${beside / alone > ratioMax ? ' **missed**' : ''}` : '';
    return `| ${name} | ${alone.toFixed(2)} | ${beside.toFixed(2)} | ${(beside / alone).toFixed(2)} | ${budget} |`;
  });
  return [
    title,
    '',
    `GETs of 4 KiB from wrk, 4 connections; new blobs of ${uploadMebibytes} MiB from a Node process, durable.`,
    '',
    '| milliseconds for 99 of 100 | alone | beside uploads | ratio | budget |',
    '|---|---:|---:|---:|---|',
    ...rows,
    '',
  ].join('\n');
}

/** Uploads new blobs, in a process of its own, until that is ended. Resolves when the first is stored. */
async function startUploads(origin: string, bySha256: boolean): Promise<ChildProcess> {
  // Only the end of a blob is new, so that its SHA-256 costs the client nothing.
  const program = `
    const { createHash, randomBytes } = require('node:crypto');
    const start = randomBytes(${uploadMebibytes * 2 ** 20 - 32});
    const ofStart = createHash('sha256').update(start);
    async function upload() {
      for (;;) {
        const end = randomBytes(32);
        const [method, path] = ${bySha256} ? ['PUT', '/cas/' + ofStart.copy().update(end).digest('hex')] : ['POST', '/blobs'];
        const answer = await fetch(${JSON.stringify(origin)} + path, { method, body: Buffer.concat([start, end]) });
        if (!answer.ok) throw new Error(await answer.text());
        await answer.text();
        process.send('stored');
      }
    }
    for (let i = 0; i < ${uploadsAtOnce}; i++) upload();
  `;
  const child = spawn(process.execPath, ['-e', program], { stdio: ['ignore', 'ignore', 'inherit', 'ipc'] });
  endWithUs(child);
  await Promise.race([once(child, 'message'), once(child, 'exit')]);
  return child;
}
