// One HTTP/2 session to a server, from its opening to the end of its last stream. It takes no more streams
// once the server has said that it goes away, once the session broke, or once so many streams were given up
// on it that servers lose patience. Further calls then need another session; those under way end on this one.

import { type ClientHttp2Session, connect, constants, type OutgoingHttpHeaders } from 'node:http2';
import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { Address } from '../transport/address.js';
import { type ConnectOptions, tlsOptions } from '../transport/connect-options.js';
import { ReceiveWindows } from './receive-windows.js';
import type { CallStream, Session } from './session.js';

const noCommonProtocol = 'ERR_SSL_TLSV1_ALERT_NO_APPLICATION_PROTOCOL';

export class Http2Session implements Session {
  /** Why the session broke. */
  failure: Error | undefined;
  readonly #session: ClientHttp2Session;
  readonly #windows: ReceiveWindows;
  readonly #clock: Clock;
  #hasSettings = false;
  #takesStreams = true;
  #streamsCount = 0;
  #givenUpCount = 0;

  constructor(
    readonly address: Address,
    clock: Clock,
    options: ConnectOptions,
    onClose: () => void,
  ) {
    this.#clock = clock;
    const session = connect(address.origin, {
      ...tlsOptions(options),
      settings: {
        enablePush: false,
        initialWindowSize: limits.clientFirstStreamWindowBytes,
        maxFrameSize: limits.clientFrameBytesMax,
      },
    });
    this.#session = session;
    this.#windows = new ReceiveWindows(session);
    const retire = () => {
      this.#takesStreams = false;
    };
    session.setTimeout(options.connectTimeoutMilliseconds ?? limits.clientConnectMilliseconds, () => {
      // If this process was busy for that long, the connection may be open without this process having noticed.
      setImmediate(() => {
        if (session.connecting) session.destroy(new CairnError('timeout', `${address.host} does not answer`));
      });
    });
    session.once('connect', () => {
      // Node emits `connect` even if the session has been destroyed meanwhile.
      if (session.destroyed) return;
      session.setTimeout(0);
      session.setLocalWindowSize(limits.clientSessionWindowBytes);
      this.#watch();
    });
    session.once('remoteSettings', () => {
      this.#hasSettings = true;
    });
    session.on('error', (error) => {
      this.failure = error;
      retire();
    });
    session.on('goaway', retire);
    session.on('close', () => {
      retire();
      onClose();
    });
  }

  get takesStreams(): boolean {
    // Node reports the end of a session that broke a little later.
    return this.#takesStreams && !this.#session.closed && !this.#session.destroyed;
  }

  /** Whether the call failed because the server, or a proxy before it, speaks only HTTP/1.1. */
  wantsHttp1({ cause }: CairnError): boolean {
    const code = cause instanceof Error && 'code' in cause ? cause.code : undefined;
    return !this.#hasSettings && (code === 'ERR_HTTP2_ERROR' || code === noCommonProtocol);
  }

  request(headers: OutgoingHttpHeaders): CallStream {
    const stream = this.#session.request(headers);
    this.#windows.opened(stream);
    // An idle session must not keep the process running.
    if (this.#streamsCount++ === 0) this.#session.ref();
    stream.once('close', () => {
      if (--this.#streamsCount === 0) this.#session.unref();
    });
    return stream;
  }

  noteRead(): void {
    this.#windows.read();
  }

  giveUp(stream: CallStream): void {
    if (stream.closed || stream.destroyed) return;
    stream.close(constants.NGHTTP2_CANCEL);
    if (++this.#givenUpCount < limits.clientGivenUpStreamsCountMax || !this.takesStreams) return;
    this.#takesStreams = false;
    this.#session.close();
  }

  destroy(): void {
    this.#takesStreams = false;
    this.#session.destroy();
  }

  /** Pings the server regularly, also without a call, so that the next call does not meet a dead connection. */
  #watch(): void {
    const session = this.#session;
    const cancelPing = this.#clock.after(limits.clientPingIntervalMilliseconds, () => {
      session.off('close', cancelPing);
      // The session emits `close` a little later.
      if (session.destroyed) return;
      const cancelEnd = this.#clock.after(limits.clientPingMillisecondsMax, () => {
        session.destroy(new CairnError('unavailable', `${this.address.host} does not answer any more`));
      });
      session.ping(() => {
        cancelEnd();
        if (!session.destroyed) this.#watch();
      });
    });
    session.once('close', cancelPing);
  }
}
