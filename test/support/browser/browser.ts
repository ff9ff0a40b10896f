// Runs a real headless browser, and serves the page that it opens.

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { build } from 'vite';
import { findProgram } from '../runner/find-program.js';

/** Full Chromium, because the headless shell has no login dialog. Undefined if it is not installed. */
export const browserProgram: string | undefined = findProgram('chromium');

/** Disables background network traffic. Chromium refuses to start as root with its sandbox on. */
export const browserFlags = [
  '--headless',
  '--disable-gpu',
  '--disable-quic',
  '--no-first-run',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
  ...(process.getuid?.() === 0 ? ['--no-sandbox'] : []),
];

export interface Page {
  readonly origin: string;
  /** The page's bundled module. */
  readonly script: string;
  /** Resolves with what the page sends to `/report`. */
  readonly report: Promise<string>;
  close(): void;
}

/** Serves a page that runs `module` (a URL, or a path relative to this directory), plus `files` by path. */
export async function servePage(
  module: string,
  files: Readonly<Record<string, () => string | Uint8Array>>,
): Promise<Page> {
  const script = await bundled(fileURLToPath(new URL(module, import.meta.url)));
  const routes: typeof files = {
    '/': () => '<!doctype html><meta charset="utf-8"><script type="module" src="/script.js"></script>',
    '/script.js': () => script,
    ...files,
  };
  let onReport: (report: string) => void = () => {};
  const report = new Promise<string>((resolve) => {
    onReport = resolve;
  });
  const server = createServer(async (request, response) => {
    const path = request.url ?? '';
    if (path === '/report') onReport(await textOf(request));
    const route = routes[path];
    const type = path === '/script.js' ? 'text/javascript' : path === '/' ? 'text/html' : 'application/octet-stream';
    response.writeHead(route === undefined ? 404 : 200, { 'content-type': type }).end(route?.());
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { origin, script, report, close: () => server.close() };
}

/** Returns the DOM of a page once it has loaded. */
export async function documentAt(program: string, url: string): Promise<string> {
  const profile = await mkdtemp(join(tmpdir(), 'cairn-browser-'));
  const flags = [...browserFlags, `--user-data-dir=${profile}`, '--dump-dom'];
  try {
    return (await promisify(execFile)(program, [...flags, url], { timeout: 240_000 })).stdout;
  } finally {
    await rm(profile, { recursive: true, force: true, maxRetries: 5 });
  }
}

/** Keeps a page open in the browser until `done` resolves. Fails when the browser ends before that. */
export async function whileOpen<T>(program: string, url: string, done: Promise<T>): Promise<T> {
  const profile = await mkdtemp(join(tmpdir(), 'cairn-browser-'));
  const flags = [...browserFlags, '--remote-debugging-port=0', `--user-data-dir=${profile}`];
  // Use a separate process group: the program may be a wrapper script, and it spawns more processes.
  const browser = spawn(program, [...flags, url], { stdio: 'ignore', detached: true });
  const exited = once(browser, 'exit');
  const end = () => endGroup(browser.pid);
  // Kill the browser even if the test is abandoned.
  process.once('exit', end);
  try {
    return await Promise.race([
      done,
      exited.then(() => {
        throw new Error('the browser has ended');
      }),
    ]);
  } finally {
    end();
    process.off('exit', end);
    await exited;
    await rm(profile, { recursive: true, force: true, maxRetries: 5 });
  }
}

export function endGroup(pid: number | undefined): void {
  if (pid === undefined) return;
  try {
    process.kill(-pid, 'SIGKILL');
  } catch {
    // The process group has already exited.
  }
}

async function bundled(entry: string): Promise<string> {
  const result = await build({
    configFile: false,
    logLevel: 'error',
    build: { write: false, target: 'esnext', rolldownOptions: { input: entry, output: { codeSplitting: false } } },
  });
  const { output } = (Array.isArray(result) ? result[0] : result) as { output: { code: string }[] };
  return output[0]!.code;
}

async function textOf(request: IncomingMessage): Promise<string> {
  const pieces: Buffer[] = [];
  for await (const piece of request) pieces.push(piece as Buffer);
  return Buffer.concat(pieces).toString();
}
