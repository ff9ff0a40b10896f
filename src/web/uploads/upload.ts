// One upload: a set of files that were dropped or selected together. It can be paused and resumed.

import { systemClock } from '../../base/clock.js';
import { CairnError } from '../../client/browser.js';
import { isBrokenConnection } from '../../client/transport/error-codes.js';
import { Cell } from '../state/cell.js';
import { endSession, serverUrl } from '../state/session.js';
import type { NamedFile } from './named-file.js';
import { Rate } from './rate.js';
import type { UploadReport, UploadRequest, WorkerMessage } from './upload-messages.js';

export interface UploadProgress {
  readonly state: 'waiting' | 'running' | 'paused' | 'over' | 'broken';
  /** The size of all files. `sentBytes + presentBytes` of them are on the server. */
  readonly totalBytes: number;
  readonly sentBytes: number;
  readonly presentBytes: number;
  readonly storedCount: number;
  /** The first `failuresShownMax` failures. `failedCount` counts all of them. */
  readonly failures: readonly { readonly name: string; readonly message: string }[];
  readonly failedCount: number;
  readonly bytesPerSecond: number | undefined;
  /** Set in the `broken` state, and in `over` if a quota has refused a file. */
  readonly error: CairnError | undefined;
}

const failuresShownMax = 50;

/** True if the upload stopped because the server is unreachable. Such an upload resumes automatically. */
export function hasLostServer({ state, error }: UploadProgress): boolean {
  return state === 'broken' && error !== undefined && isBrokenConnection(error);
}

export class Upload {
  readonly progress: Cell<UploadProgress>;
  readonly #rate = new Rate();
  #left: readonly NamedFile[];
  #worker: Worker | undefined;

  constructor(
    /** The destination folder: empty, or ending in a slash. */
    readonly folder: string,
    readonly files: readonly NamedFile[],
  ) {
    this.#left = files;
    this.progress = new Cell<UploadProgress>({
      state: 'waiting',
      totalBytes: files.reduce((sum, { content }) => sum + content.size, 0),
      sentBytes: 0,
      presentBytes: 0,
      storedCount: 0,
      failures: [],
      failedCount: 0,
      bytesPerSecond: undefined,
      error: undefined,
    });
  }

  /** Starts or resumes the upload. Data that the server already has is not sent again. */
  start(token: string | undefined): void {
    const files = this.#left;
    const doneBytes = files.reduce((bytes, { content }) => bytes - content.size, this.progress.value.totalBytes);
    // Discard the progress of incomplete files. The worker reports it again.
    const sentBytes = Math.min(this.progress.value.sentBytes, doneBytes);
    this.#change({ state: 'running', error: undefined, sentBytes, presentBytes: doneBytes - sentBytes });
    this.#rate.reset();
    const worker = new Worker(new URL('./upload-worker.ts', import.meta.url), { type: 'module' });
    this.#worker = worker;
    const done = new Set<number>();
    worker.onmessage = ({ data }: MessageEvent<WorkerMessage>) => {
      if (data === 'ready') return worker.postMessage({ url: serverUrl, token, files } satisfies UploadRequest);
      for (const index of [...data.stored, ...data.failed.map((one) => one.index)]) done.add(index);
      this.#left = files.filter((_, index) => !done.has(index));
      this.#take(data, files);
    };
    worker.onerror = (event) => {
      event.preventDefault();
      const error = event.message
        ? new CairnError('internal', event.message)
        : new CairnError('unavailable', 'the upload worker failed to load; reload the page if this persists');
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
    this.#end(
      error === undefined || error.reason === 'over_quota' ? 'over' : 'broken',
      error && new CairnError(error.code, error.message, { reason: error.reason }),
    );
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
