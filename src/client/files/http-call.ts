// Transport-independent descriptions of file API calls, and the rule for retrying them.

import type { CairnError } from '../../base/errors.js';
import { stringArgument } from '../arguments.js';
import type { PendingCalls } from '../pending-calls.js';
import { isUnstarted } from '../transport/attempts.js';
import { wasNeverSent } from '../transport/connection-failure.js';
import { isBrokenConnection } from '../transport/error-codes.js';
import type { WholeResponse } from './read-body.js';

/** A stream is read once connected, and should throw only `CairnError`s. A function creates one for each attempt. */
export type StreamedBody = Uint8Array | AsyncIterable<Uint8Array> | (() => AsyncIterable<Uint8Array>);

export interface HttpCall<Body = Uint8Array> {
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE' | 'HEAD';
  /** Includes the query. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string | number>> | undefined;
  readonly body?: Body | undefined;
  /**
   * Set to the length of the body if that is a part of a file, which the caller may compress. The stream of a part may
   * reuse its buffer: each piece is sent before the next one is requested.
   */
  readonly partBytes?: number | undefined;
  /** The part is all of a small file, and is in memory. */
  readonly isWholeFile?: boolean | undefined;
  /** True if the call is safe to retry. */
  readonly isIdempotent: boolean;
  readonly signal?: AbortSignal | undefined;
}

export interface FileCalls {
  readonly pending: PendingCalls;
  /** Returns the `data` field of a JSON response. Rejects with the server's error. */
  data<T>(call: HttpCall): Promise<T>;
  /** Like `data`, but returns the text of the response. */
  whole(call: HttpCall): Promise<WholeResponse>;
  /** Backs off like `Attempts.pause`, for callers with their own retry loop. */
  pause(rounds: number, signal: AbortSignal | undefined): Promise<void>;
}

/** Whether the call may be sent again after this failure. */
export function mayRetry({ body, isIdempotent }: HttpCall<StreamedBody | Blob>, failure: CairnError): boolean {
  if (wasNeverSent(failure)) return true;
  if (!isRepeatable(body)) return false;
  return isUnstarted(failure) || (isIdempotent && (isBrokenConnection(failure) || failure.code === 'conflict'));
}

export function isRepeatable(body: StreamedBody | Blob | undefined): boolean {
  return body === undefined || body instanceof Uint8Array || body instanceof Blob || typeof body === 'function';
}

export function jsonBody(value: unknown): { readonly body: Uint8Array } & Pick<HttpCall, 'headers'> {
  return { body: new TextEncoder().encode(JSON.stringify(value)), headers: { 'content-type': 'application/json' } };
}

export function copiesHeader(copiesMin: number | undefined): HttpCall['headers'] {
  return copiesMin === undefined ? {} : { 'cairn-copies': copiesMin };
}

/** Text of the form of an id is always an id, as in the Go and Python clients. */
export function isFileId(file: string): boolean {
  return /^f_[0-9a-f]{12,}$/.test(stringArgument(file, 'fileId'));
}

export function filePath(fileId: string): string {
  return `/api/v1/files/${encodeURIComponent(stringArgument(fileId, 'fileId'))}`;
}

/** Builds a query string, omitting undefined fields. */
export function query(fields: Readonly<Record<string, string | number | undefined>>): string {
  const given = new URLSearchParams();
  for (const [name, value] of Object.entries(fields)) if (value !== undefined) given.set(name, `${value}`);
  return given.size === 0 ? '' : `?${given}`;
}

export function postCall(path: string, request: object, more?: HttpCall['headers']) {
  const { body, headers } = jsonBody(request);
  return { method: 'POST', path, body, headers: { ...headers, ...more } } as const;
}

export function getCall(path: string, signal?: AbortSignal): HttpCall {
  return { method: 'GET', path, isIdempotent: true, signal };
}
