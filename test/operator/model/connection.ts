// The clients of one caller at one server. A connection records all responses, for the search for secrets.

import { connect } from 'node:net';
import { Code, ConnectError } from '@connectrpc/connect';
import type { Action } from '../../../src/api/lmof/message-types.js';
import { CairnError, type ErrorCode, errorCodeHeader, errorCodes } from '../../../src/base/errors.js';
import type { FileClient } from '../../../src/client/files/file-client.js';
import { codeOfCall } from '../../../src/client/transport/error-codes.js';
import { type RawResponse, TeamCaller } from '../../support/access/teams.js';
import { LmofClient } from '../../support/protocols/lmof-client.js';
import { type Endpoint, fetchFrom } from '../endpoint.js';

/** For the gateways that send no code. */
const codesByStatus: Readonly<Record<number, ErrorCode>> = {
  401: 'unauthenticated',
  403: 'permission_denied',
  404: 'not_found',
  409: 'already_exists',
  413: 'no_space',
};

function httpError(status: number, named: unknown, text: string): CairnError {
  const code = errorCodes.find((each) => each === named) ?? codesByStatus[status] ?? 'internal';
  return new CairnError(code, `${status} ${text.slice(0, 300)}`);
}

/** For the responses that have only an error number. */
const codesByName: Readonly<Record<string, ErrorCode>> = {
  AUTHENTICATION_FAILED: 'unauthenticated',
  PERMISSION_DENIED: 'permission_denied',
  FILE_NOT_FOUND: 'not_found',
  FILE_ALREADY_EXISTS: 'already_exists',
  STORAGE_ERROR: 'no_space',
};

/** Throws the first numbered error in a response. */
export function refuseNumbered(text: string): void {
  const [, name] = /"error":"([A-Z_]+)"/.exec(text) ?? [];
  if (name !== undefined) throw new CairnError(codesByName[name] ?? 'internal', text.slice(0, 300));
}

/** The code of a failure on any route. */
export function codeOf(error: unknown): ErrorCode {
  if (error instanceof ConnectError) {
    // A call that loses its right names `unavailable`, so that a library resumes with its next token.
    const isDenied = [Code.Unauthenticated, Code.PermissionDenied].includes(error.code);
    return codeOfCall(error.code, isDenied ? undefined : error.metadata.get(errorCodeHeader));
  }
  return error instanceof CairnError ? error.code : 'internal';
}

export class Connection extends TeamCaller {
  readonly responses: Buffer[] = [];
  #files: Promise<FileClient> | undefined;
  readonly #idleDirectories: string[] = [];

  constructor(
    { url, token }: Endpoint,
    /** Returns a new local path. */
    readonly newPath: () => string,
  ) {
    super(url, token);
    this.probe = { onResponse: (part) => void this.responses.push(part) };
  }

  files(): Promise<FileClient> {
    this.#files ??= this.client.files();
    return this.#files;
  }

  /** Lends a directory that earlier calls have used, so that a client meets what it has remembered about it. */
  async inUsedDirectory<T>(work: (directory: string) => Promise<T>): Promise<T> {
    const directory = this.#idleDirectories.pop() ?? this.newPath();
    return work(directory).finally(() => this.#idleDirectories.push(directory));
  }

  /** Like `http`, but throws unless the request succeeds. */
  async send(...args: Parameters<TeamCaller['http']>): Promise<RawResponse> {
    const response = await this.http(...args);
    if (response.status >= 300) throw httpError(response.status, response.headers[errorCodeHeader], response.text);
    return response;
  }

  /** The `data` of a response of the file API. */
  async data<Data>(...args: Parameters<TeamCaller['http']>): Promise<Data> {
    return JSON.parse((await this.send(...args)).text).data;
  }

  async download(path: string, headers: Record<string, string> = {}): Promise<Buffer> {
    const response = await fetchFrom(this, path, { headers });
    const body = Buffer.from(await response.arrayBuffer());
    this.responses.push(Buffer.from([...response.headers].join()), body);
    if (!response.ok) throw httpError(response.status, response.headers.get(errorCodeHeader), `${body}`);
    return body;
  }

  /** The `data` of the response to an LMOF request. */
  async lmof<Data>(action: Action, data: object): Promise<Data> {
    const client = new LmofClient(connect(Number(new URL(this.url).port), '127.0.0.1'));
    const receive = async () => {
      const message = await client.receive();
      if (message === undefined) throw new CairnError('permission_denied', 'the server has closed the connection');
      this.responses.push(message.body);
      refuseNumbered(`${message.body}`);
      return JSON.parse(`${message.body}`).data;
    };
    try {
      if (this.token) {
        client.sendJson('AUTH', 1n, { token: this.token });
        await receive();
      }
      if (this.beforeBody === undefined) client.sendJson(action, 2n, data);
      else await client.sendJsonLate(action, 2n, data, this.beforeBody);
      return await receive();
    } finally {
      client.stream.destroy();
    }
  }

  /** The path of a new link. */
  async link(target: Parameters<Awaited<ReturnType<TeamCaller['client']['access']>>['createLink']>[0]) {
    return new URL((await (await this.client.access()).createLink(target)).url).pathname;
  }
}

export async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}
