// The upload worker. It hashes the files and uploads what the server is missing, off the UI thread.

import { systemClock } from '../../base/clock.js';
import { CairnError, connect, FileClient, storeFiles } from '../../client/browser.js';
import { ownLoginHeaders } from '../state/own-login.js';
import type { ErrorData, UploadReport, UploadRequest, WorkerMessage } from './upload-messages.js';

interface WorkerScope {
  onmessage: (event: { readonly data: UploadRequest }) => void;
  postMessage(message: WorkerMessage): void;
}

const scope = globalThis as unknown as WorkerScope;
const reportMilliseconds = 100;

scope.onmessage = ({ data }) => void upload(data);
// Messages that arrive before the imports have loaded are lost, so the UI waits for this one.
scope.postMessage('ready');

async function upload({ url, token, files }: UploadRequest): Promise<void> {
  const reports = new Reports();
  const options = { token, headers: ownLoginHeaders };
  const clients = { blobs: connect(url, options), files: new FileClient({ addresses: [url], ...options }) };
  const numbered = files.map((file, index) => ({ ...file, index }));
  let error: ErrorData | undefined;
  try {
    await storeFiles(clients, numbered, {
      onFile: ({ index }, failure) => reports.file(index, failure && toErrorData(failure)),
      onBytes: (bytes, how) => reports.bytes(bytes, how),
    });
  } catch (failure) {
    error = toErrorData(failure);
  }
  reports.send({ error });
}

/** Coalesces progress events, so that the UI does not get a message per file. */
class Reports {
  #next = emptyReport();
  #sentAt = systemClock.monotonic();

  file(index: number, error: ErrorData | undefined): void {
    if (error === undefined) this.#next.stored.push(index);
    else this.#next.failed.push({ index, error });
    this.#sendSoon();
  }

  bytes(bytes: number, how: 'uploaded' | 'present'): void {
    this.#next[how === 'uploaded' ? 'sentBytes' : 'presentBytes'] += bytes;
    this.#sendSoon();
  }

  #sendSoon(): void {
    if (systemClock.monotonic() - this.#sentAt >= reportMilliseconds) this.send();
  }

  send(end?: UploadReport['end']): void {
    scope.postMessage({ ...this.#next, ...(end && { end }) });
    this.#next = emptyReport();
    this.#sentAt = systemClock.monotonic();
  }
}

function emptyReport() {
  return {
    sentBytes: 0,
    presentBytes: 0,
    stored: [] as number[],
    failed: [] as { readonly index: number; readonly error: ErrorData }[],
  };
}

function toErrorData(error: unknown): ErrorData {
  return error instanceof CairnError
    ? { code: error.code, reason: error.reason, message: error.message }
    : { code: 'internal', message: String(error) };
}
