// Uploads in a thread of its own: it hashes the files, asks what the server lacks, and sends that, while the page stays quick.

import { systemClock } from '../../base/clock.js';
import { CairnError, connect, FileClient, storeFiles } from '../../client/browser.js';
import { ownLoginHeaders } from '../state/own-login.js';
import type { ToldError, UploadOrder, UploadReport, WorkerMessage } from './upload-messages.js';

interface WorkerScope {
  onmessage: (event: { readonly data: UploadOrder }) => void;
  postMessage(message: WorkerMessage): void;
}

const scope = globalThis as unknown as WorkerScope;
const reportMilliseconds = 100;

scope.onmessage = ({ data }) => void upload(data);
// What comes before this module has loaded all others is lost.
scope.postMessage('ready');

async function upload({ url, token, files }: UploadOrder): Promise<void> {
  const reports = new Reports();
  const options = { token, headers: ownLoginHeaders };
  const clients = { blobs: connect(url, options), files: new FileClient({ addresses: [url], ...options }) };
  const numbered = files.map((file, index) => ({ ...file, index }));
  let error: ToldError | undefined;
  try {
    await storeFiles(clients, numbered, {
      onFile: ({ index }, failure) => reports.file(index, failure && told(failure)),
      onBytes: (bytes, how) => reports.bytes(bytes, how),
    });
  } catch (failure) {
    error = told(failure);
  }
  reports.send({ error });
}

/** Gathers what happens, since the page need not know of each of ten thousand files by itself. */
class Reports {
  #next = emptyReport();
  #sentAt = systemClock.monotonic();

  file(index: number, error: ToldError | undefined): void {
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
    failed: [] as { readonly index: number; readonly error: ToldError }[],
  };
}

function told(error: unknown): ToldError {
  return error instanceof CairnError
    ? { code: error.code, message: error.message }
    : { code: 'internal', message: String(error) };
}
