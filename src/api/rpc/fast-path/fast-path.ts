// The RPC fast path. It serves the most frequent calls without Connect, whose overhead exceeds the work of those calls.
// It takes a request only if it supports its method, protocol and headers, and the general handler serves the rest.
// Clients cannot distinguish the two.

import type { IncomingHttpHeaders } from 'node:http2';
import { Code, ConnectError } from '@connectrpc/connect';
import { connectionLimits } from '../../../base/limits/connection.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import { TransientMap } from '../../../base/memory/transient-map.js';
import type { ServerStream } from '../../../lib/http2/server-stream.js';
import { authorizationOf } from '../../auth/challenge.js';
import type { CallWatch } from '../../auth/revocation-watch.js';
import { isHost } from '../../common/authority.js';
import { logException } from '../../common/contain-errors.js';
import type { NodeRequest, NodeResponse } from '../../common/request-listener.js';
import { watchCall } from '../call/call-revocation.js';
import { boundedDeadline } from '../call/deadline.js';
import {
  compressEnvelopes,
  hasUnknownEncoding,
  messageEncoding,
  responseCompression,
} from '../call/message-compression.js';
import { refuseInMaintenance } from '../call/method-rules.js';
import { fastPathProtocol, type RpcProtocol } from '../call/protocols.js';
import type { RpcDeps } from '../call/rpc-deps.js';
import { FastPathCall } from './call.js';
import type { FastPathExchange } from './exchange.js';
import { Http1Exchange } from './http1-exchange.js';
import { Http2Exchange } from './http2-exchange.js';
import type { FastPathMethod } from './method.js';
import { RequestMessages } from './request-messages.js';

/** Undefined if the protocol or the encoding is unsupported, or if Connect would compress the response of a text method. */
function protocolOf({ isText, isUnary, json }: FastPathMethod, headers: IncomingHttpHeaders): RpcProtocol | undefined {
  const protocol = fastPathProtocol(headers['content-type']);
  // Connect has one content type for unary methods, and another for streams.
  if (protocol === undefined || protocol.hasEnvelopes === (isUnary && protocol.name === 'connect')) return undefined;
  if (hasUnknownEncoding(headers, protocol)) return undefined;
  // Stored zstd frames hold binary messages.
  if (protocol.format === 'json') return json && !responseCompression(headers, protocol) ? protocol : undefined;
  if (!isText || responseCompression(headers, protocol) !== undefined) return protocol;
  // If the client names no accepted encodings, the response uses the request's encoding.
  const taken = headers[protocol.acceptEncodingHeader] || headers[protocol.encodingHeader];
  return taken !== undefined && /\b(gzip|zstd)\b/.test(String(taken)) ? undefined : protocol;
}

/** Anything else, including a missing or invalid host, is left to the general handler. */
function isPlainPost(method: string | undefined, headers: IncomingHttpHeaders, host = headers.host): boolean {
  return method === 'POST' && host !== undefined && isHost(host);
}

export class FastPath {
  /** By path. */
  readonly #methods: ReadonlyMap<string, FastPathMethod>;
  readonly #calls = new TransientMap<{ readonly call: FastPathCall; readonly method: FastPathMethod }>();
  #lastId = 0;
  #isChecking = false;

  constructor(
    private readonly deps: RpcDeps,
    methods: readonly FastPathMethod[],
  ) {
    this.#methods = new Map(methods.map((method) => [`/${method.name}`, method]));
    // One listener for all calls: a signal with thousands of listeners is slow.
    deps.shutdown.addEventListener('abort', () => {
      for (const { call } of this.#calls.values()) call.abort(deps.shutdown.reason);
    });
  }

  /** Returns a function that serves the HTTP/2 stream with extra response headers, or undefined to decline it. */
  matchStream(stream: ServerStream): ((extraHeaders: Readonly<Record<string, string>>) => void) | undefined {
    const { headers } = stream;
    const method = this.#methods.get(headers[':path'] ?? '');
    const protocol = method && protocolOf(method, headers);
    if (protocol === undefined || !isPlainPost(headers[':method'], headers, headers[':authority'])) return undefined;
    return (extraHeaders) => this.#serve(method!, protocol, new Http2Exchange(this.deps, stream, extraHeaders));
  }

  /** Returns a function that serves the HTTP/1.1 request, or undefined to decline it. */
  matchRequest(request: NodeRequest, response: NodeResponse): (() => void) | undefined {
    const method = this.#methods.get(request.url ?? '');
    if (method === undefined || method.needsHttp2 || 'http2' in request || 'http2' in response) return undefined;
    const protocol = protocolOf(method, request.headers);
    if (protocol === undefined || protocol.needsHttp2 || !isPlainPost(request.method, request.headers))
      return undefined;
    return () => this.#serve(method, protocol, new Http1Exchange(this.deps, request, response));
  }

  #serve(method: FastPathMethod, protocol: RpcProtocol, exchange: FastPathExchange): void {
    const id = ++this.#lastId;
    let cancelDeadline: (() => void) | undefined;
    const call: FastPathCall = new FastPathCall(this.deps, exchange, protocol, method, () => {
      this.#calls.delete(id);
      cancelDeadline?.();
    });
    this.#calls.set(id, { call, method });
    if (!this.#isChecking) this.#checkProgressLater();
    if (this.deps.shutdown.aborted) call.abort(this.deps.shutdown.reason);
    const deadline = boundedDeadline(protocol.timeoutHeader, header(exchange, protocol.timeoutHeader));
    const timeout = protocol.parseTimeout(deadline, protocolLimits.callMillisecondsMax);
    if (timeout.timeoutMs !== undefined && timeout.error === undefined)
      cancelDeadline = this.#setDeadline(call, timeout.timeoutMs);
    this.#run(call, exchange, protocol, timeout.error, method).catch((error) => {
      logException(this.deps.logger, error);
      exchange.destroy();
    });
  }

  /** One timer serves all calls, because a timer per call would cost more than most calls do. */
  #checkProgressLater(): void {
    this.#isChecking = true;
    this.deps.clock.after(connectionLimits.stalledBodyMillisecondsMax, () => {
      // The methods that need HTTP/2 are those that stream in both directions.
      for (const { call, method } of this.#calls.values()) call.checkProgress(method.needsHttp2);
      this.#isChecking = false;
      if (this.#calls.size > 0) this.#checkProgressLater();
    });
  }

  #setDeadline(call: FastPathCall, milliseconds: number): (() => void) | undefined {
    const end = () => call.abort(new ConnectError('the operation timed out', Code.DeadlineExceeded));
    if (milliseconds > 0) return this.deps.clock.after(milliseconds, end);
    end();
    return undefined;
  }

  async #run(
    call: FastPathCall,
    exchange: FastPathExchange,
    protocol: RpcProtocol,
    timeoutError: ConnectError | undefined,
    method: FastPathMethod,
  ): Promise<void> {
    let watch: CallWatch | undefined;
    let messages: RequestMessages | undefined;
    try {
      const caller = { authorization: authorizationOf(call.requestHeaders), ...exchange.connection };
      const headers = { get: (key: string) => header(exchange, key) };
      const admitted = this.deps.admit(method.name, headers, caller, exchange.session);
      const principal = admitted instanceof Promise ? await admitted : admitted;
      call.admitted(principal);
      refuseInMaintenance(this.deps, method.name);
      exchange.invite();
      watch = watchCall(this.deps, method.name, call.principal, (reason) => call.revoke(reason));
      const encoding = messageEncoding(header(exchange, protocol.encodingHeader));
      if (timeoutError !== undefined) throw timeoutError;
      messages = new RequestMessages(call.envelopes, protocol, encoding, {
        clock: this.deps.clock,
        spool: this.deps.spool,
        cost: call.messageCost,
        jsonMethod: call.json,
        watch,
      });
      let last = await method.serve(call, messages);
      if (call.compression === 'all') last = await compressEnvelopes(last);
      const file = method.isUnary && this.deps.spool?.isWantedFor('response') && (await call.spoolResponse(last));
      if (file) {
        last = [];
        messages.release();
        await call.sendSpooled(file);
      }
      call.succeed(last);
    } catch (error) {
      call.fail(error);
    } finally {
      messages?.release();
      watch?.stop();
    }
  }
}

function header({ headers }: FastPathExchange, name: string): string | null {
  const value = headers[name];
  return typeof value === 'string' ? value : null;
}
