// The content of large files, generated as a stream, and the calls that all parts of the scenario make.

import { execFile } from 'node:child_process';
import { createCipheriv, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { pipeline } from 'node:stream/promises';
import { promisify } from 'node:util';
import { mib } from '../../src/base/units.js';
import { cairn, type ServerProcess } from '../processes.js';

export const run = promisify(execFile);

export function command({ url }: ServerProcess, ...args: string[]): Promise<unknown> {
  return run(process.execPath, [cairn, ...args, '--server', url]);
}

/** Yields new incompressible bytes, a MiB at a time. */
export function* noise(mebibytes: number): Generator<Buffer> {
  const [cipher, zeros] = [createCipheriv('aes-128-ctr', randomBytes(16), Buffer.alloc(16)), Buffer.alloc(mib)];
  for (let count = 0; count < mebibytes; count++) yield cipher.update(zeros);
}

/** Throws if the server refuses the file. */
export async function putFile({ url }: ServerProcess, name: string, mebibytes: number, content = noise): Promise<void> {
  const headers = { 'content-length': mebibytes * mib };
  const sent = request(`${url}/files/${name}`, { method: 'PUT', agent: false, headers });
  // A refusal may come before the end of the body. Other errors reject the wait for the response.
  pipeline(content(mebibytes), sent).catch(() => {});
  const [{ statusCode }] = (await once(sent, 'response')) as [IncomingMessage];
  sent.destroy();
  if (statusCode! >= 300) throw new Error(`PUT ${name}: ${statusCode}`);
}

export async function secondsOf(work: () => Promise<unknown>): Promise<number> {
  const start = performance.now();
  await work();
  return (performance.now() - start) / 1000;
}
