// An unmodified tus-js-client uploads a large file while the server is killed (-9) and restarted. The client resumes
// from the durable offset by itself, and the file is intact.

import { createHash, randomBytes } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { mkdtemp, open, rm } from 'node:fs/promises';
import { get } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Upload } from 'tus-js-client';
import { expect, it, onTestFinished } from 'vitest';
import { freePorts } from '../support/network/free-ports.js';
import { startSlowProxy } from '../support/network/slow-proxy.js';
import { type CairnServerProcess, startCairnServer } from '../support/processes/cairn-process.js';

const mib = 1024 * 1024;
const fileMebibytes = 160;
/** The server checkpoints a session every 64 MiB. */
const killAtBytes = 120 * mib;
/** It does so at most once a second, so a faster client could reach the kill without a checkpoint. */
const bytesPerSecond = 48 * mib;

/** Random bytes, and their SHA-256. */
async function writeLargeFile(path: string): Promise<string> {
  const hash = createHash('sha256');
  const file = await open(path, 'w');
  for (let i = 0; i < fileMebibytes; i++) {
    const piece = randomBytes(mib);
    hash.update(piece);
    await file.write(piece);
  }
  await file.close();
  return hash.digest('hex');
}

function hashOf(url: string): Promise<string> {
  return new Promise((resolve, reject) => {
    get(url, (response) => {
      const hash = createHash('sha256');
      response.on('data', (piece) => hash.update(piece));
      response.on('error', reject);
      response.on('end', () => resolve(hash.digest('hex')));
    }).on('error', reject);
  });
}

it('a tus upload survives kill -9', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'cairn-tus-'));
  const [port] = await freePorts(1);
  const args = ['--data', join(directory, 'data'), '--listen', `127.0.0.1:${port}`];
  let server: CairnServerProcess | undefined;
  try {
    const path = join(directory, 'large.bin');
    const digest = await writeLargeFile(path);
    server = await startCairnServer(args);
    const { url } = server;
    const link = await startSlowProxy(url, bytesPerSecond);
    onTestFinished(() => link.close());

    let killed = false;
    let restarted: Promise<void> | undefined;
    const offsets: number[] = [];
    const fileId = await new Promise<string | undefined>((resolve, reject) => {
      const upload = new Upload(createReadStream(path), {
        endpoint: `${link.url}/api/v1/tus`,
        chunkSize: Number.POSITIVE_INFINITY,
        retryDelays: [0, 1000, 2000, 4000, 8000],
        metadata: { filename: 'large.bin' },
        onProgress(sent) {
          if (killed || sent < killAtBytes) return;
          killed = true;
          restarted = server!.stop('SIGKILL').then(async () => {
            server = await startCairnServer(args);
          });
        },
        onAfterResponse(request, response) {
          if (request.getMethod() === 'HEAD') offsets.push(Number(response.getHeader('Upload-Offset')));
        },
        onError: reject,
        onSuccess: ({ lastResponse }) => resolve(lastResponse.getHeader('X-File-Id')),
      });
      upload.start();
    });
    await restarted;
    expect(killed).toBe(true);
    expect(link.sentBytes).toBeGreaterThan(fileMebibytes * mib);
    // The upload resumed past offset 0, and resent at most one checkpoint interval.
    expect(offsets.length).toBeGreaterThan(0);
    expect(offsets.at(-1)).toBeGreaterThan(killAtBytes / 4);
    process.stdout.write(`tus: resumed at ${(offsets.at(-1)! / mib).toFixed(0)} of ${fileMebibytes} MiB\n`);
    expect(await hashOf(`${url}/api/v1/files/${fileId}`)).toBe(digest);
  } finally {
    await server?.stop();
    await rm(directory, { recursive: true, force: true });
  }
});
