// One upload: the files that somebody has dropped or chosen together. It can be paused, and goes on with what is left.

import { systemClock } from '../../base/clock.js';
import { CairnError } from '../../client/browser.js';
import { isBrokenConnection } from '../../client/transport/error-codes.js';
import { Cell } from '../state/cell.js';
import { endSession, serverUrl } from '../state/session.js';
import type { NamedFile } from './named-file.js';
import { Rate } from './rate.js';
import type { UploadOrder, UploadReport, WorkerMessage } from './upload-messages.js';

export interface UploadProgress {
  readonly state: 'waiting' | 'running' | 'paused' | 'over' | 'broken';
  /** Bytes of all files, and those that the server has by now. */
  readonly totalBytes: number;
  readonly sentBytes: number;
  readonly presentBytes: number;
  readonly storedCount: number;
  /** Some of those that could not be stored, and how many there are. */
  readonly failures: readonly { readonly name: string; readonly message: string }[];
  readonly failedCount: number;
  readonly bytesPerSecond: number | undefined;
  /** Why it is broken. */
  readonly error: CairnError | undefined;
}

const failuresShownMax = 50;

/** Whether the upload has stopped because the server does not answer. It will go on by itself. */
export function hasLostServer({ state, error }: UploadProgress): boolean {
  return state === 'broken' && error !== undefined && isBrokenConnection(error);
}

export class Upload {
  readonly progress: Cell<UploadProgress>;
  readonly #rate = new Rate();
  #left: readonly NamedFile[];
  #worker: Worker | undefined;

  constructor(
    /** Where the files go; empty or with a slash at its end. */
    readonly folder: string,
    readonly files: readonly NamedFile[],
  ) {
    this.#left = files;
    this.progress = new Cell<UploadProgress>({
      state: 'waiting',
      totalBytes: files.reduce((sum, { content }) => sum + content.size, 0),
      ...{ sentBytes: 0, presentBytes: 0, storedCount: 0, failures: [], failedCount: 0 },
      ...{ bytesPerSecond: undefined, error: undefined },
    });
  }

  /** Begins, or goes on: what the server has by now is found out again, and not sent. */
  start(token: string | undefined): void {
    const files = this.#left;
    const doneBytes = files.reduce((bytes, { content }) => bytes - content.size, this.progress.value.totalBytes);
    // What was counted of files that are not whole will be counted anew.
    const sentBytes = Math.min(this.progress.value.sentBytes, doneBytes);
    this.#change({ state: 'running', error: undefined, sentBytes, presentBytes: doneBytes - sentBytes });
    this.#rate.reset();
    const worker = new Worker(new URL('./upload-worker.ts', import.meta.url), { type: 'module' });
    this.#worker = worker;
    const done = new Set<number>();
    worker.onmessage = ({ data }: MessageEvent<WorkerMessage>) => {
      if (data === 'ready') return worker.postMessage({ url: serverUrl, token, files } satisfies UploadOrder);
      for (const index of [...data.stored, ...data.failed.map((one) => one.index)]) done.add(index);
      this.#left = files.filter((_, index) => !done.has(index));
      this.#take(data, files);
    };
    worker.onerror = (event) => {
      event.preventDefault();
      const error = event.message
        ? new CairnError('internal', event.message)
        : new CairnError('unavailable', 'the program for uploads did not come: if that lasts, load the page again');
      this.#end('broken', error);
    };
  }

  pause(): void {
    this.#end('paused', undefined);
  }

  #take({ sentBytes, presentBytes, stored, failed, end }: UploadReport, files: readonly NamedFile[]): void {
    const last = this.progress.value;
    const bytes = last.sentBytes + last.presentBytes + sentBytes + presentBytes;
    this.#rate.add(systemClock.monotonic(), bytes);
    const failures = failed.map(({ index, error }) => ({ name: files[index]!.name, message: error.message }));
    this.#change({
      sentBytes: last.sentBytes + sentBytes,
      presentBytes: last.presentBytes + presentBytes,
      storedCount: last.storedCount + stored.length,
      failures: [...last.failures, ...failures].slice(0, failuresShownMax),
      failedCount: last.failedCount + failures.length,
      bytesPerSecond: this.#rate.perSecond,
    });
    if (end === undefined) return;
    const { error } = end;
    if (error?.code === 'unauthenticated') endSession();
    this.#end(error === undefined ? 'over' : 'broken', error && new CairnError(error.code, error.message));
  }

  #end(state: UploadProgress['state'], error: CairnError | undefined): void {
    this.#worker?.terminate();
    this.#worker = undefined;
    this.#change({ state, error, bytesPerSecond: undefined });
  }

  #change(changes: Partial<UploadProgress>): void {
    this.progress.value = { ...this.progress.value, ...changes };
  }
}
