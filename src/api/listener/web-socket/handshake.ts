// The start of a Connect call over WebSocket: which handshakes are calls, and which headers the call gets.

import type { IncomingMessage } from 'node:http';
import { Code, ConnectError } from '@connectrpc/connect';
import { compressionHeader } from '../../../base/network/envelope.js';
import type { RequestHeaders } from '../../../lib/http2/request-headers.js';
import { proxyHeaders } from '../../auth/trusted-proxies.js';

export interface Handshake {
  /** `package.Service/Method`. */
  readonly method: string;
  readonly subprotocol: string;
  readonly isBinary: boolean;
  readonly query: string;
}

const subprotocols = ['connectrpc.1+proto', 'connectrpc.1+json'];
const callTarget = /^\/((?:\w+\.)+\w+\/\w+)(?:\?(.*))?$/;

/** Undefined unless the request opens a call. */
export function handshakeOf({ method: verb, url = '', headers }: IncomingMessage): Handshake | undefined {
  const isWebSocket = headers.upgrade?.toLowerCase() === 'websocket' && headers['sec-websocket-version'] === '13';
  const hasBody = Number(headers['content-length']) > 0 || headers['transfer-encoding'] !== undefined;
  if (verb !== 'GET' || !isWebSocket || hasBody || headers.host === undefined) return undefined;
  const [, method, query = ''] = callTarget.exec(url) ?? [];
  const offered = headers['sec-websocket-protocol']?.split(',').map((name) => name.trim());
  const subprotocol = offered?.find((name) => subprotocols.includes(name));
  if (method === undefined || subprotocol === undefined) return undefined;
  return { method, subprotocol, isBinary: subprotocol === subprotocols[0], query };
}

/** Neither a browser nor a proxy checks the first message, so it can set only these. The protocol has no compressed messages. */
function isCallersHeader(name: string): boolean {
  return (
    name !== compressionHeader &&
    /^(authorization|x-cairn-transport-token|trace(parent|state)|cairn-[a-z-]+)$/.test(name)
  );
}

/** The headers of the same call over HTTP/2. `metadata` is the JSON of the first message. Throws `invalid_argument`. */
export function callHeaders({ headers }: IncomingMessage, handshake: Handshake, metadata: string): RequestHeaders {
  const timeout = new URLSearchParams(handshake.query).get('connect-timeout-ms');
  if (timeout !== null && !/^\d+$/.test(timeout)) throw protocolError('connect-timeout-ms must be a number');
  return {
    ':method': 'POST',
    ':scheme': 'http',
    ':authority': headers.host,
    ':path': `/${handshake.method}`,
    'content-type': `application/connect+${handshake.isBinary ? 'proto' : 'json'}`,
    // The interim response says that the handler has admitted the caller.
    expect: '100-continue',
    ...Object.fromEntries([
      ...(timeout === null ? [] : [['connect-timeout-ms', timeout]]),
      ...Object.entries(headers).filter(([name]) => proxyHeaders.includes(name) || isCallersHeader(name)),
      ...parseMetadata(metadata).filter(([name]) => isCallersHeader(name)),
    ]),
  };
}

function parseMetadata(json: string): [name: string, value: string][] {
  const invalid = () => protocolError('the headers must be a JSON array of [name, value], in ASCII');
  const isText = (text: unknown) => typeof text === 'string' && /^[\t -~]*$/.test(text);
  let entries: unknown;
  try {
    entries = JSON.parse(json);
  } catch {
    throw invalid();
  }
  if (!Array.isArray(entries)) throw invalid();
  return entries.map((entry: unknown) => {
    if (!Array.isArray(entry) || entry.length < 2 || !entry.every(isText)) throw invalid();
    return [entry[0].toLowerCase(), entry.slice(1).join(', ').trim()];
  });
}

export function protocolError(message: string): ConnectError {
  return new ConnectError(`protocol error: ${message}`, Code.InvalidArgument);
}
