// What a route answers a request with. The route returns the answer, and its caller sends it.

export type ResponseHeaders = Readonly<Record<string, string | number | string[]>>;

/** A body that is read while the client takes it. */
export interface BodyPieces {
  /** Undefined after the last piece. */
  next(): Promise<Uint8Array | undefined>;
  /** Called once, whether all pieces were read or not. */
  close(): Promise<void>;
}

export interface HttpResponse {
  readonly status: number;
  /** For a body in memory, `content-length` is added where it is missing. */
  readonly headers: ResponseHeaders;
  /** Not sent in answer to HEAD. */
  readonly body?: Uint8Array | BodyPieces | undefined;
}

export function jsonResponse(
  status: number,
  value: unknown,
  headers: ResponseHeaders = {},
): HttpResponse & { readonly body: Uint8Array } {
  const body = Buffer.from(`${JSON.stringify(value)}\n`);
  return { status, headers: { 'content-type': 'application/json', ...headers }, body };
}

/** Thrown by a route to answer an error with headers, or a status, that do not follow from the error's code. */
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
