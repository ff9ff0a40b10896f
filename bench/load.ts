// Generates load with native tools, which use less CPU than Node. Without h2load, this process generates the HTTP/2
// load.

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { concurrently, type Subject } from './harness.js';
import { exchange, grpcHeaders, openSession } from './http2-client.js';
import { findProgram } from './programs.js';

const run = promisify(execFile);
const getLoad = fileURLToPath(new URL('./get-load.js', import.meta.url));

export interface Http2Load {
  readonly url: string;
  readonly path: string;
  /** Path of a file with the framed messages of a gRPC call. Without it the calls are GETs. */
  readonly body?: string;
  /** Sent with a body. They may replace gRPC's content type. */
  readonly headers?: Readonly<Record<string, string>>;
  readonly calls: number;
  /** Concurrent calls. Up to 16 share a connection. */
  readonly width: number;
}

/**
 * Makes `calls` identical calls and returns the total response bytes. Fails unless every status is 200. A failed gRPC
 * call contributes no bytes.
 */
export async function http2Load({ url, path, body, calls, width, headers: more = {} }: Http2Load): Promise<number> {
  const h2load = findProgram('h2load');
  if (h2load === undefined)
    return ownLoad({ url, path, calls, width, headers: more, ...(body !== undefined && { body }) });
  const fields = { 'content-type': 'application/grpc', te: 'trailers', ...more };
  const headers = Object.entries(fields).flatMap(([name, value]) => ['-H', `${name}: ${value}`]);
  const size = [`-n${calls}`, `-c${Math.ceil(width / 16)}`, `-m${Math.min(width, 16)}`, '-t1'];
  const windows = ['-w20', '-W24', '--max-frame-size=1M'];
  const bodyFlags = body === undefined ? [] : [...headers, '-d', body];
  const { stdout } = await run(h2load, [...size, ...windows, ...bodyFlags, url + path]);
  if (!stdout.includes(` ${calls} succeeded, 0 failed, 0 errored`)) throw new Error(`some requests failed: ${stdout}`);
  return Number(/\((\d+)\) data/.exec(stdout)?.[1]);
}

async function ownLoad({ url, path, body, calls, width, headers: more }: Http2Load): Promise<number> {
  const session = await openSession(url);
  const headers = body === undefined ? { ':method': 'GET', ':path': path } : { ...grpcHeaders(path), ...more };
  const pieces = body === undefined ? [] : [await readFile(body)];
  let received = 0;
  await concurrently(width, calls, async () => {
    // `received += await …` would read `received` before the await and lose updates.
    const bytes = await exchange(session, headers, pieces);
    received += bytes;
  });
  session.close();
  return received;
}

/** GETs the URL, or PUTs `file` to it, on a new HTTP/1.1 connection. Returns the bytes received; throws on failure. */
export async function curl(url: string, file?: string, headers: readonly string[] = []): Promise<number> {
  const body = file === undefined ? [] : ['-T', file];
  const args = [
    '-sS',
    '--fail',
    '--http1.1',
    '-o',
    '/dev/null',
    '-w',
    '%{size_download}',
    ...body,
    ...headers.flatMap((header) => ['-H', header]),
    url,
  ];
  const { stdout } = await run(findProgram('curl')!, args);
  return Number(stdout);
}

/** Uploads a file through the file API and returns its id. */
export async function curlForm(url: string, file: string, headers: readonly string[] = []): Promise<string> {
  const flags = headers.flatMap((header) => ['-H', header]);
  const { stdout } = await run(findProgram('curl')!, ['-sS', '--fail', ...flags, '-F', `file=@${file}`, url]);
  return (JSON.parse(stdout) as { data: { file_id: string } }).data.file_id;
}

/** PUTs from this process. */
export async function put(
  url: string,
  body: Uint8Array,
  headers: Readonly<Record<string, string>> = {},
): Promise<void> {
  const response = await fetch(url, { method: 'PUT', body: new Uint8Array(body), headers });
  await response.arrayBuffer();
  if (!response.ok) throw new Error(`PUT ${url}: ${response.status}`);
}

export interface Wrk {
  readonly url: string;
  readonly connections: number;
  /** wrk counts whole seconds, so a shorter run is ended by SIGINT. */
  readonly seconds: number;
  /** Path of a Lua script that builds each request. */
  readonly script?: string | undefined;
  readonly headers?: Readonly<Record<string, string>> | undefined;
}

export interface WrkResult {
  readonly requests: number;
  readonly p99Milliseconds: number;
}

/** A script for wrk that requests ranges anywhere in the content, at its URL or at any of `paths`. Each run requests others. */
export function rangeScript(sizeBytes: number, rangeBytes: number, paths: readonly string[] = []): string {
  return `math.randomseed(os.time())
local paths = {${paths.map((path) => JSON.stringify(path))}}
request = function()
  local start = math.random(0, ${sizeBytes - rangeBytes})
  wrk.headers["Range"] = "bytes=" .. start .. "-" .. (start + ${rangeBytes - 1})
  return wrk.format(nil, #paths > 0 and paths[math.random(#paths)] or nil)
end
`;
}

/** A subject that counts wrk's completed requests. */
export function wrkSubject(name: string, load: Wrk): Subject {
  return { name, run: async () => (await wrk(load)).requests };
}

/** Throws if a request fails. */
export async function wrk({ url, connections, seconds, script, headers = {} }: Wrk): Promise<WrkResult> {
  const how = [
    '-t1',
    `-c${connections}`,
    `-d${Math.ceil(seconds)}s`,
    '--latency',
    ...Object.entries(headers).flatMap(([name, value]) => ['-H', `${name}: ${value}`]),
    ...(script === undefined ? [] : ['-s', script]),
  ];
  const start = () => run(findProgram('wrk')!, [...how, url]);
  const running = start();
  const timer = seconds < 1 ? setTimeout(() => running.child.kill('SIGINT'), 1000 * seconds) : undefined;
  const { stdout } = await running
    .finally(() => clearTimeout(timer))
    .catch((error: unknown) => {
      if (!running.child.killed || running.child.signalCode !== 'SIGINT') throw error;
      // On a busy machine, the signal can arrive before wrk has installed its handler. Run a whole second instead.
      return start();
    });
  if (/Non-2xx|Socket errors: connect [^0]/.test(stdout)) throw new Error(`some requests failed: ${stdout}`);
  const [, amount, unit] = /99%\s+([\d.]+)(us|ms|s)/.exec(stdout) ?? [];
  const factor = { us: 0.001, ms: 1, s: 1000 }[unit ?? 'ms'] ?? 1;
  return { requests: Number(/(\d+) requests in/.exec(stdout)?.[1]), p99Milliseconds: Number(amount) * factor };
}

/** Returns the number of HTTP/1.1 GETs completed in `seconds`. */
export async function countGets(url: string, path: string, connections: number, seconds: number): Promise<number> {
  // Prefer wrk, which uses less CPU than Node. A quick run exercises the fallback client.
  if (seconds >= 1 && findProgram('wrk') !== undefined) {
    return (await wrk({ url: url + path, connections, seconds })).requests;
  }
  const args = [getLoad, url, path, String(connections), String(seconds)];
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
  const [output] = await Promise.all([text(child.stdout), once(child, 'exit')]);
  return Number(output);
}
