// What the page and the worker that uploads say to each other.

import type { ErrorCode } from '../../client/browser.js';
import type { NamedFile } from './named-file.js';

/** The page says this once, when the worker is `ready`. To stop an upload, it ends the worker. */
export interface UploadOrder {
  readonly url: string;
  readonly token: string | undefined;
  readonly files: readonly NamedFile[];
}

export interface ToldError {
  readonly code: ErrorCode;
  readonly message: string;
}

export type WorkerMessage = 'ready' | UploadReport;

/** What has happened since the last report. */
export interface UploadReport {
  /** Bytes that the server has now, as they were sent, or there already. */
  readonly sentBytes: number;
  readonly presentBytes: number;
  /** Indexes of files that are stored. */
  readonly stored: readonly number[];
  readonly failed: readonly { readonly index: number; readonly error: ToldError }[];
  /** Only in the last report. `error`: why not all files could be tried. */
  readonly end?: { readonly error: ToldError | undefined };
}
