// Opens streaming outputs: standard output, or a pipe, device or descriptor named by `-o`. For regular files, see
// write-whole.ts.

import { constants, createWriteStream, fstatSync, openSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { Socket } from 'node:net';
import type { Writable } from 'node:stream';
import { isatty, WriteStream } from 'node:tty';
import { type Clock, sleep } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { unwritable } from '../../client/local/unwritable.js';

/** How often a pipe is polled for a reader. */
const pipeReaderPollMilliseconds = 50;

/** Avoids `process.stdout` for files, where it treats a short write as complete. */
export function standardOutput(): Writable {
  return process.stdout instanceof Socket ? process.stdout : streamOf(1);
}

export function isStandardOutput(path: string): boolean {
  return path === '-' || path === '/dev/stdout' || descriptorOf(path) === 1;
}

/** Undefined for a regular file, existing or new. Throws `failed_precondition` if the target is not writable. */
export async function openOutput(
  path: string,
  { clock, signal }: { readonly clock: Clock; readonly signal: AbortSignal },
): Promise<Writable | undefined> {
  const descriptor = descriptorOf(path);
  try {
    // Reopening by path would write a file from offset 0.
    if (descriptor !== undefined) return streamOf(descriptor);
    const stats = await stat(path).catch(() => undefined);
    if (stats === undefined || stats.isFile()) return undefined;
    if (stats.isFIFO()) return await openPipe(path, clock, signal);
    return streamOf(openSync(path, constants.O_WRONLY));
  } catch (error) {
    throw error instanceof CairnError ? error : unwritable(path, error);
  }
}

/** Polls with O_NONBLOCK until the FIFO has a reader. A blocking open would keep the process from exiting. */
async function openPipe(path: string, clock: Clock, signal: AbortSignal): Promise<Writable> {
  while (!signal.aborted) {
    try {
      return streamOf(openSync(path, constants.O_WRONLY | constants.O_NONBLOCK));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENXIO') throw error;
    }
    await sleep(clock, pipeReaderPollMilliseconds, signal);
  }
  throw new CairnError('canceled', 'canceled');
}

function streamOf(descriptor: number): Writable {
  if (isatty(descriptor)) return new WriteStream(descriptor);
  const stats = fstatSync(descriptor);
  const isStream = stats.isFIFO() || stats.isSocket();
  return isStream
    ? new Socket({ fd: descriptor, readable: false, writable: true })
    : createWriteStream('', { fd: descriptor, autoClose: false });
}

/** The descriptor in a path such as /dev/fd/63, which shells pass for `>(command)`. */
function descriptorOf(path: string): number | undefined {
  const found = /^\/(?:dev|proc\/self)\/fd\/(\d{1,9})$/.exec(path);
  if (found !== null) return Number(found[1]);
  return path === '/dev/stderr' ? 2 : undefined;
}
