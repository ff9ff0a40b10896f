// Requests and commands to a server, with the operator's credentials.

import { type RunOptions, runCairn } from '../support/processes/cairn-process.js';

export interface Endpoint {
  readonly url: string;
  /** An admin's token. Undefined if the server has no accounts. */
  readonly token: string | undefined;
  /** The command of the last release, while the server runs that. */
  readonly program?: string | undefined;
}

export function fetchFrom({ url, token }: Endpoint, path: string, init: RequestInit = {}): Promise<Response> {
  // Connections to a killed server would fail the first request after its restart.
  const headers = { ...init.headers, connection: 'close', ...(token && { authorization: `Bearer ${token}` }) };
  return fetch(url + path, { ...init, headers });
}

export function runAt(server: Endpoint | undefined, args: readonly string[], options: RunOptions = {}) {
  const env = { ...options.env, ...(server?.token && { CAIRN_TOKEN: server.token }) };
  return runCairn(args, { ...options, server: server?.url, env });
}
