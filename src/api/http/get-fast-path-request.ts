// A request on the GET fast path. It stands in for the `Exchange` of the general handler: it writes the response straight to
// the socket, ends it if the client stalls or loses its permission, and records the call.

import type { Socket } from 'node:net';
import { type Clock, formatHttpDate } from '../../base/clock.js';
import { assert, errorCode } from '../../base/errors.js';
import { connectionLimits } from '../../base/limits/connection.js';
import type { Logger } from '../../base/monitoring/logger.js';
import { returnBuffer } from '../../base/node/buffers.js';
import type { Authorizer } from '../auth/authorizer.js';
import { type Connection, clientOf, type ProxyDeps } from '../auth/connection.js';
import { anonymousPrincipal, forRequest, type Permission, type Principal } from '../auth/principal.js';
import type { CallObserver, OtherCall } from '../common/call-log.js';
import { isServerFault } from '../common/error-map.js';
import type { FastPathGet } from '../common/get-fast-path-connections.js';
import type { ExchangeDeps } from './exchange.js';
import type { ContentRequest } from './open-content.js';
import type { BodyPieces } from './response.js';
import type { FoundRange } from './router.js';

export interface GetFastPathRequestDeps extends ProxyDeps, Pick<ExchangeDeps, 'clock' | 'budget' | 'dialect'> {
  readonly authorizer: Pick<Authorizer, 'isOpen' | 'admit' | 'watch'>;
  readonly logger: Logger;
  nextCallId(): string;
  readonly onCall: CallObserver;
}

/** Space reserved in front of a body. The longest head has a manifest, and a file's name twice, once percent-encoded. */
export const headBytesMax = 8192;
const lastLines = `\r\nConnection: keep-alive\r\nKeep-Alive: timeout=${connectionLimits.idleConnectionMillisecondsMax / 1000}\r\n\r\n`;
/** Finding content is bounded work, so it continues if the client disconnects. */
const neverAborted = new AbortController().signal;
const noQuery = new URLSearchParams();

export class GetFastPathRequest implements ContentRequest {
  principal = anonymousPrincipal;
  account = '';
  readonly signal: AbortSignal = neverAborted;
  readonly method: string;
  readonly clock: Clock;
  readonly client: Connection;
  readonly #started: number;
  #need: Permission = 'public';
  #code: OtherCall['code'] = 'ok';
  #bytesOut = 0;
  #query: URLSearchParams | undefined;

  constructor(
    private readonly deps: GetFastPathRequestDeps,
    private readonly get: FastPathGet,
    private readonly socket: Socket,
    readonly route: FoundRange,
  ) {
    this.method = get.method;
    this.clock = deps.clock;
    this.client = clientOf(deps, { socket, headers: get.headers });
    this.#started = deps.clock.monotonic();
  }

  get memory(): Pick<ExchangeDeps, 'clock' | 'budget'> {
    return this.deps;
  }

  get path(): string {
    return this.get.path;
  }

  get query(): URLSearchParams {
    this.#query ??= this.get.search === '' ? noQuery : new URLSearchParams(this.get.search);
    return this.#query;
  }

  get aborted(): boolean {
    return this.socket.destroyed;
  }

  header(name: string): string | undefined {
    return name === 'range' ? this.get.range : (this.get.headers[name] as string | undefined);
  }

  admitted(_authorizer: unknown, principal: Principal, need: Permission): void {
    this.principal = forRequest(principal, need);
    this.account = principal.name;
    this.#need = need;
  }

  /**
   * Sends a whole response with one write. `lines` has the status and the headers. `memory` is from the pool, and returns there.
   * It has space for `headBytesMax` and then the body, which is copied unless it was read there.
   */
  send(lines: string, memory: Uint8Array, body: Uint8Array): void {
    const head = this.#headOf(lines);
    const isInPlace = body.buffer === memory.buffer;
    if (!isInPlace) memory.set(body, headBytesMax);
    const start = (isInPlace ? body.byteOffset : memory.byteOffset + headBytesMax) - head.length;
    assert(start >= memory.byteOffset, 'the head fits in front of the body');
    const response = Buffer.from(memory.buffer, start, head.length + body.length);
    response.write(head, 'latin1');
    this.#bytesOut = body.length;
    let stopWatching: (() => void) | undefined;
    const isSent = this.#write(response, () => {
      returnBuffer(memory);
      stopWatching?.();
      this.#record();
    });
    if (!isSent) stopWatching = this.#watchPermission();
  }

  /** Sends a body with backpressure, and closes it. Returns false, with nothing sent, if its first piece cannot be read. */
  async stream(lines: string, body: BodyPieces): Promise<boolean> {
    const stopWatching = this.#watchPermission();
    let head: string | undefined = this.#headOf(lines);
    let fault: unknown;
    try {
      for (let piece = await body.next(); piece !== undefined; piece = await body.next()) {
        this.#bytesOut += piece.length;
        await new Promise<void>((resolve) => this.#write(piece, resolve, head));
        head = undefined;
        if (this.aborted) break;
      }
      if (this.aborted) this.#abort('canceled');
    } catch (error) {
      if (head !== undefined && !this.aborted) return false;
      // A truncated body must not look complete.
      this.#abort(errorCode(error));
      if (isServerFault(errorCode(error))) fault = error;
    } finally {
      stopWatching();
      // The content was only read, so nothing is lost if closing it fails.
      await body.close().catch(() => {});
    }
    this.#record(fault);
    return true;
  }

  #headOf(lines: string): string {
    const { corsHeaders } = this.get;
    let cors = '';
    for (const name in corsHeaders) if (!lines.includes(`\r\n${name}:`)) cors += `\r\n${name}: ${corsHeaders[name]}`;
    return `${lines}${cors}\r\nDate: ${formatHttpDate(this.clock.now())}${lastLines}`;
  }

  /**
   * Calls `onEnd` when the socket has finished with the bytes, and returns whether it did so immediately. That is usual without
   * TLS, and a callback would then cost the socket a tick.
   */
  #write(bytes: Uint8Array, onEnd: () => void, head?: string): boolean {
    const { socket } = this;
    const isDirect = head === undefined && !('encrypted' in socket);
    if (isDirect) socket.write(bytes);
    if (isDirect && socket.writableLength === 0) {
      if (!socket.writable) this.#abort('canceled');
      onEnd();
      return true;
    }
    const cancelTimeout = this.clock.after(connectionLimits.stalledBodyMillisecondsMax, () => this.#abort('timeout'));
    if (head !== undefined) {
      socket.cork();
      socket.write(head, 'latin1');
    }
    socket.write(isDirect ? '' : bytes, (error) => {
      cancelTimeout();
      if (error) this.#abort('canceled');
      onEnd();
    });
    if (head !== undefined) socket.uncork();
    return false;
  }

  #watchPermission(): () => void {
    return this.deps.authorizer.watch(this.principal, this.#need, (reason) => this.#abort(errorCode(reason))).stop;
  }

  #abort(code: OtherCall['code']): void {
    if (this.#code === 'ok') this.#code = code;
    this.socket.destroy();
  }

  #record(fault?: unknown): void {
    const { deps, route } = this;
    const id = deps.nextCallId();
    const code = this.#code;
    const method = this.method === 'GET' ? route.name : route.name.replace('GET', this.method);
    if (fault !== undefined) deps.logger.error({ err: fault, code, method, call: id }, 'call failed');
    deps.onCall({
      id,
      peer: this.client.peer,
      account: this.account,
      caller: this.principal,
      protocol: deps.dialect?.protocol ?? 'http',
      method,
      code,
      bytesIn: 0,
      bytesOut: this.#bytesOut,
      milliseconds: this.clock.monotonic() - this.#started,
    });
  }
}
