// The response that a route returns. The HTTP handler sends it.

import type { ErrorCode } from '../../base/errors.js';

export type ResponseHeaders = Readonly<Record<string, string | number | string[]>>;

export interface BodyPieces {
  /** Undefined after the last piece. The caller has finished with the previous one, whose memory may be reused. */
  next(): Promise<Uint8Array | undefined>;
  /** Called exactly once, even if not all pieces were read. */
  close(): Promise<void>;
}

export interface HttpResponse {
  readonly status: number;
  /** `content-length` is added for an in-memory body if it is missing. */
  readonly headers: ResponseHeaders;
  /** Not sent for HEAD. */
  readonly body?: Uint8Array | BodyPieces | undefined;
}

export function jsonResponse(
  status: number,
  value: unknown,
  headers: ResponseHeaders = {},
): HttpResponse & { readonly body: Uint8Array } {
  return { status, headers: { 'content-type': 'application/json', ...headers }, body: jsonBody(value) };
}

export function jsonBody(value: unknown): Uint8Array {
  return Buffer.from(`${JSON.stringify(value)}\n`);
}

/** The body of an error response. It is JSON unless the headers give another `content-type`. */
export interface ErrorBody {
  /** By default that of the error's code. */
  readonly status?: number;
  readonly headers?: ResponseHeaders;
  readonly body: Uint8Array;
}

/** `message` is what the caller may know of the error. */
export type DescribeError = (code: ErrorCode, message: string, error?: unknown) => ErrorBody;

/** The format of errors unless a route has its own. */
export const describeErrorAsJson: DescribeError = (code, message) => ({ body: jsonBody({ code, message }) });

/** Thrown by a route to give an error response extra headers or a different status. */
export class Refusal extends Error {
  constructor(
    override readonly cause: Error,
    readonly headers: ResponseHeaders,
    readonly status?: number,
  ) {
    super(cause.message);
  }
}

export function piecesOf(pieces: AsyncGenerator<Uint8Array>): BodyPieces {
  return {
    next: async () => (await pieces.next()).value ?? undefined,
    async close() {
      await pieces.return(undefined);
    },
  };
}
