// `record.js SAMPLES` records the traces again: each real reader reads a file from Cairn, through a proxy that notes its
// requests. Missing sample files are written to the directory SAMPLES. bench/README.md lists the programs that it needs.

import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readFile, rm } from 'node:fs/promises';
import { createServer, request } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { chromium } from 'playwright-core';
import { put } from '../load.js';
import { spawnCairn } from '../processes.js';
import { findProgram } from '../programs.js';
import { type Reader, readers, sourceOf, type TracedRequest, writeTrace } from './trace.js';

/** 100 Mbit/s for each response. At loopback's speed, an aborted response would count what fills the socket's buffers. */
const bytesPerMillisecond = 12_500;

const tasks: Record<Reader, readonly [file: string, task: string]> = {
  duckdb: ['sales.parquet', 'aggregates two of 12 columns of a Parquet file, and looks up one row'],
  fsspec: ['sales.parquet', 'reads two of 12 columns of a Parquet file'],
  gdal: ['map.tif', 'reads an overview and 20 windows of a cloud-optimized GeoTIFF'],
  chromium: ['video.mp4', 'opens an MP4 video, and seeks six times'],
};

async function python(...args: string[]): Promise<string> {
  return (await promisify(execFile)('python3', [fileURLToPath(sourceOf('readers.py')), ...args])).stdout.trim();
}

async function seekInVideo(url: string): Promise<string> {
  const executablePath = findProgram('chromium');
  if (executablePath === undefined) throw new Error('chromium is not on the PATH');
  const args = ['--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1'];
  const browser = await chromium.launch({ executablePath, args });
  try {
    const page = await browser.newPage();
    await page.goto(new URL(url).origin);
    await page.setContent(`<video id="video" src="${url}"></video>`);
    for (const seconds of [0, 61, 21, 101, 41, 81, 11]) {
      if (seconds > 0) await page.evaluate(`video.currentTime = ${seconds}`);
      await page.waitForFunction('!video.seeking && video.readyState >= 2');
    }
    return `Chromium ${browser.version().split('.')[0]}`;
  } finally {
    await browser.close();
  }
}

async function record(reader: Reader, target: URL) {
  const requests: TracedRequest[] = [];
  const sockets: Socket[] = [];
  const proxy = createServer(async (incoming, outgoing) => {
    // The browser's page, and its icon.
    if (incoming.url !== target.pathname) return void outgoing.setHeader('content-type', 'text/html').end();
    const { socket, method = '', rawHeaders } = incoming;
    if (!sockets.includes(socket)) sockets.push(socket);
    const start = { connection: sockets.indexOf(socket), after: requests.length, method };
    const [response] = await once(request(target, { method, headers: incoming.headers }).end(), 'response');
    const headers: Record<string, string> = {};
    for (let at = 0; at < rawHeaders.length; at += 2) {
      const [name, value] = [rawHeaders[at]!, rawHeaders[at + 1]!];
      const validator = ['etag', 'last-modified'].find((each) => response.headers[each] === value);
      if (!/^host$/i.test(name)) headers[name] = validator === undefined ? value : `$${validator}`;
    }
    outgoing.writeHead(response.statusCode, response.headers);
    let bytes = 0;
    for await (const piece of response) {
      await sleep(piece.length / bytesPerMillisecond);
      if (socket.destroyed) break;
      bytes += piece.length;
      await new Promise((resolve) => outgoing.write(piece, resolve));
    }
    const isAborted = method !== 'HEAD' && bytes < Number(response.headers['content-length']);
    requests.push({ ...start, status: response.statusCode, bytes, ...(isAborted && { isAborted }), headers });
    outgoing.end();
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  try {
    const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}${target.pathname}`;
    return { program: await (reader === 'chromium' ? seekInVideo(url) : python(reader, url)), requests };
  } finally {
    await once(proxy.close(), 'close');
  }
}

const samples = process.argv[2];
if (samples === undefined) throw new Error('usage: record.js SAMPLES');
await mkdir(samples, { recursive: true });
const data = await mkdtemp(join(tmpdir(), 'cairn-readers-'));
const server = await spawnCairn(data);
try {
  for (const reader of readers) {
    const [name, task] = tasks[reader];
    const [file, url] = [join(samples, name), new URL(`/files/${name}`, server.url)];
    if (!existsSync(file)) await python('make', file);
    const content = await readFile(file);
    await put(url.href, content);
    await writeTrace(reader, { ...(await record(reader, url)), task, fileBytes: content.length });
  }
} finally {
  await server.close();
  await rm(data, { recursive: true });
}
