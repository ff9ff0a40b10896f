// Messages between the web UI and its upload worker.

import type { ErrorCode, ErrorReason } from '../../base/errors.js';
import type { NamedFile } from './named-file.js';

/** Sent once, after the worker reports `ready`. The UI stops an upload by terminating the worker. */
export interface UploadRequest {
  readonly url: string;
  readonly token: string | undefined;
  readonly files: readonly NamedFile[];
}

export interface ErrorData {
  readonly code: ErrorCode;
  readonly reason?: ErrorReason | undefined;
  readonly message: string;
}

export type WorkerMessage = 'ready' | UploadReport;

/** Progress since the previous report. */
export interface UploadReport {
  /** Bytes that were uploaded, and bytes that the server already had. */
  readonly sentBytes: number;
  readonly presentBytes: number;
  readonly stored: readonly number[];
  readonly failed: readonly { readonly index: number; readonly error: ErrorData }[];
  /** Set only in the final report. `error` is set if the upload stopped early, or a quota has refused a file. */
  readonly end?: { readonly error: ErrorData | undefined };
}
