// One HTTP/2 session. It stops accepting streams after a GOAWAY, after an error, or after so many resets that a
// server's flood protection could trigger. Calls in flight finish here; later calls need a new session.

import { type ClientHttp2Session, connect, constants, type OutgoingHttpHeaders } from 'node:http2';
import { addAbortSignal } from 'node:stream';
import { Semaphore } from '../../base/async/semaphore.js';
import type { Clock } from '../../base/clock.js';
import { CairnError, isError } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { connectionLimits } from '../../base/limits/connection.js';
import { transferLimits } from '../../base/limits/transfer.js';
import { mib } from '../../base/units.js';
import type { Address } from '../transport/address.js';
import { type ConnectOptions, tlsOptions } from '../transport/connect-options.js';
import { ConnectTimeout } from '../transport/connection-failure.js';
import { isIntercepted } from '../transport/is-intercepted.js';
import { ReceiveWindows } from './receive-windows.js';
import type { CallStream, Session } from './session.js';

const noCommonProtocol = 'ERR_SSL_TLSV1_ALERT_NO_APPLICATION_PROTOCOL';
const clientPingMillisecondsMax = 10_000;
/** Largest HTTP/2 frame a client accepts. */
export const clientFrameBytesMax = mib;
/** Streams canceled on one session before the client opens another. Servers close it after 1,000 in a row. */
export const clientCanceledStreamsCountMax = 500;

export interface SessionOptions extends ConnectOptions {
  /** Once the server's limit of streams is reached, later calls get a new session instead of waiting. */
  readonly retiresWhenFull?: boolean;
  /** A response never restarts to change its compression, because the bytes in flight would cross the link twice. */
  readonly finishesResponses?: boolean;
  /** Returns the certificates for each new session, in place of the fixed ones. */
  readonly currentTls?: (() => Pick<ConnectOptions, 'ca' | 'cert' | 'key'>) | undefined;
}

export class Http2Session implements Session {
  failure: Error | undefined;
  readonly #session: ClientHttp2Session;
  readonly #windows: ReceiveWindows;
  readonly #clock: Clock;
  readonly #probes = new Semaphore(1);
  #hasSettings = false;
  #isIntercepted = false;
  #takesStreams = true;
  #streamsCount = 0;
  #streamsCountMax: number = connectionLimits.streamsPerSessionCountMax;
  #isRetired = false;
  #canceledCount = 0;

  constructor(
    readonly address: Address,
    clock: Clock,
    private readonly options: SessionOptions,
    onClose: () => void,
  ) {
    this.#clock = clock;
    const session = connect(address.origin, {
      ...tlsOptions(options),
      settings: {
        enablePush: false,
        initialWindowSize: clientLimits.clientFirstStreamWindowBytes,
        maxFrameSize: clientFrameBytesMax,
      },
    });
    this.#session = session;
    this.#windows = new ReceiveWindows(session, clock);
    const retire = () => {
      this.#takesStreams = false;
    };
    session.setTimeout(options.connectTimeoutMilliseconds ?? clientLimits.clientConnectMilliseconds, () => {
      // If the event loop was blocked, the `connect` event may still be queued.
      setImmediate(() => {
        if (session.connecting) session.destroy(new ConnectTimeout(address.host));
      });
    });
    session.once('connect', (_, socket) => {
      // Node emits `connect` even if the session has been destroyed meanwhile.
      if (session.destroyed) return;
      if (isIntercepted(socket)) {
        this.#isIntercepted = true;
        session.destroy(new CairnError('unavailable', `an interceptor cannot pass HTTP/2 on to ${address.host}`));
        return;
      }
      session.setTimeout(0);
      session.setLocalWindowSize(clientLimits.clientSessionWindowBytes);
      this.#watch();
    });
    session.once('remoteSettings', ({ maxConcurrentStreams = this.#streamsCountMax }) => {
      this.#hasSettings = true;
      this.#streamsCountMax = Math.min(maxConcurrentStreams, this.#streamsCountMax);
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
    // Node emits `close` some time after a session breaks.
    return this.#takesStreams && !this.#isRetired && !this.#session.closed && !this.#session.destroyed;
  }

  get bytesRead(): number {
    return this.#session.destroyed ? 0 : this.#session.socket.bytesRead;
  }

  /** True if the call failed because the server, its proxy or an interceptor supports only HTTP/1.1. */
  wantsHttp1({ cause }: CairnError): boolean {
    const code = isError(cause) && 'code' in cause ? cause.code : undefined;
    return !this.#hasSettings && (this.#isIntercepted || code === 'ERR_HTTP2_ERROR' || code === noCommonProtocol);
  }

  request(headers: OutgoingHttpHeaders): CallStream {
    const stream = this.#session.request(headers);
    this.#windows.opened(stream);
    // An idle session must not keep the process running.
    if (this.#streamsCount++ === 0) this.#session.ref();
    if (this.options.retiresWhenFull && this.#streamsCount >= this.#streamsCountMax) this.#isRetired = true;
    stream.once('close', () => {
      if (--this.#streamsCount > 0) return;
      this.#session.unref();
      if (this.#isRetired) this.#session.close();
    });
    return stream;
  }

  /** Accepts no more streams, and closes when the open ones have ended. */
  retire(): void {
    this.#isRetired = true;
    if (this.#streamsCount === 0) this.#session.close();
  }

  recordRead(bytes: number): void {
    this.#windows.read(bytes);
  }

  /** A stream counts until it closes, and delivers no data after that. */
  ownsReads(stream: CallStream): boolean {
    return this.#streamsCount === 1 && !stream.destroyed;
  }

  probe<T>(step: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      void this.#probes.run(() => this.#briefly((done) => void step().then(resolve, reject).finally(done)));
    });
  }

  /** The server acknowledges a ping only after it has read the frames before it. */
  async flush(): Promise<boolean> {
    if (this.#session.destroyed) return false;
    await this.#briefly((done) => this.#session.ping(done));
    return true;
  }

  /** Resolves when `begin` calls back, or after the timeout of a probe. */
  #briefly(begin: (done: () => void) => void): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.#clock.after(transferLimits.linkProbeMillisecondsMax, resolve, true);
      begin(() => {
        cancel();
        resolve();
      });
    });
  }

  giveUp(stream: CallStream): void {
    if (stream.closed || stream.destroyed) return;
    // Unless a write is pending, `close` first ends the request, and the server may commit it. An abort sends only the reset.
    if (stream.writableEnded || stream.writableLength > 0) stream.close(constants.NGHTTP2_CANCEL);
    else addAbortSignal(AbortSignal.abort(), stream);
    if (++this.#canceledCount < clientCanceledStreamsCountMax || !this.takesStreams) return;
    this.#takesStreams = false;
    this.#session.close();
  }

  destroy(): void {
    this.#takesStreams = false;
    this.#session.destroy();
  }

  /** Sends keepalive pings, even when idle, so that the next call does not use a dead connection. */
  #watch(): void {
    const session = this.#session;
    const cancelPing = this.#clock.after(clientLimits.clientPingIntervalMilliseconds, () => {
      session.off('close', cancelPing);
      // `close` is emitted some time after `destroy`.
      if (session.destroyed) return;
      let cancelEnd = () => {};
      // On a slow link, the acknowledgment waits behind data, which shows as well that the server is alive.
      const endIfSilent = (bytesBefore: number) => {
        if (session.destroyed) return;
        const { bytesRead } = session.socket;
        if (bytesRead === bytesBefore)
          session.destroy(new CairnError('unavailable', `${this.address.host} has stopped responding`));
        else cancelEnd = this.#clock.after(clientPingMillisecondsMax, () => endIfSilent(bytesRead));
      };
      endIfSilent(-1);
      session.ping(() => {
        cancelEnd();
        if (!session.destroyed) this.#watch();
      });
    });
    session.once('close', cancelPing);
  }
}
