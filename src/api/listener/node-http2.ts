// Adapter for Node's HTTP/2 (`--http2 node`): a fallback for our own implementation, and its test oracle. Flow-control
// windows keep their initial size, because Node cannot set them per stream. Node destroys a session with all its calls
// after a thousand stream resets, so this adapter sends GOAWAY before that.

import { constants, createServer, type ServerHttp2Session, type ServerHttp2Stream } from 'node:http2';
import type { Socket } from 'node:net';
import { nextTurn } from '../../base/clock.js';
import { connectionLimits } from '../../base/limits/connection.js';
import type { HeaderBlock } from '../../lib/http2/header-block.js';
import { type ErrorCode, errorCodes } from '../../lib/http2/protocol.js';
import type { RequestHeaders } from '../../lib/http2/request-headers.js';
import type { ServerStream, StreamListener } from '../../lib/http2/server-stream.js';
import type { Http2Server, Http2ServerDeps } from './http2-server.js';

/** The limit of stream resets per second. It is high, because Node also counts resets that arrive too late to emit an event. */
const nodeStreamResetsCountMax = 100_000;
const grpcType = /^application\/grpc(?!-)/;

export function nodeHttp2(deps: Http2ServerDeps): Http2Server {
  const { clock, settingsMilliseconds, openStreams, onStream, onException } = deps;
  const sockets = new WeakMap<ServerHttp2Session, Socket>();
  const sessions = new Set<ServerHttp2Session>();
  const resets = new WeakMap<ServerHttp2Session, number>();
  const streamCounts = new WeakMap<ServerHttp2Session, number>();
  let isDraining = false;
  const server = createServer({
    streamResetBurst: nodeStreamResetsCountMax,
    streamResetRate: nodeStreamResetsCountMax,
    maxSessionMemory: connectionLimits.sessionMemoryMebibytesMax,
    settings: {
      initialWindowSize: connectionLimits.streamWindowBytes,
      maxConcurrentStreams: connectionLimits.streamsPerSessionCountMax,
    },
  });
  let connecting: Socket | undefined;
  server.on('session', (session) => {
    sockets.set(session, connecting!);
    sessions.add(session);
    session.setLocalWindowSize(connectionLimits.sessionWindowBytes);
    // A peer must send only its SETTINGS (RFC 9113 section 3.4), so they end the timeout.
    const cancelTimeout = clock.after(settingsMilliseconds, () => session.destroy());
    session.once('remoteSettings', cancelTimeout);
    session.on('close', () => {
      cancelTimeout();
      sessions.delete(session);
    });
    if (isDraining) session.close();
  });
  server.on('stream', (opened, headers) => {
    const stream = opened as ServerHttp2Stream;
    // A `close` follows.
    stream.on('error', () => {});
    const session = stream.session as ServerHttp2Session | undefined;
    const socket = session && sockets.get(session);
    if (session === undefined || socket === undefined) return;
    const ownCount = streamCounts.get(session) ?? 0;
    if (!openStreams.open(ownCount)) {
      stream.close(constants.NGHTTP2_REFUSED_STREAM);
      return;
    }
    streamCounts.set(session, ownCount + 1);
    stream.on('close', () => {
      openStreams.close();
      streamCounts.set(session, streamCounts.get(session)! - 1);
      const count = (resets.get(session) ?? 0) + (wasCutOff(stream) ? 1 : 0);
      resets.set(session, count);
      if (count === connectionLimits.streamResetsCountMax && !session.closed) session.close();
    });
    onStream(new NodeStream(stream, headers, socket, onException));
  });
  return {
    serve(socket) {
      connecting = socket;
      server.emit('connection', socket);
    },
    drain() {
      isDraining = true;
      for (const session of sessions) session.close();
    },
  };
}

/** Whether the stream was reset or aborted. Node ends the body of such a stream as if it were complete. */
function wasCutOff({ rstCode, aborted }: ServerHttp2Stream): boolean {
  return aborted || (rstCode ?? constants.NGHTTP2_NO_ERROR) !== constants.NGHTTP2_NO_ERROR;
}

class NodeStream implements ServerStream {
  isResponseSent = false;
  readonly #stream: ServerHttp2Stream;
  readonly #onException: (error: unknown) => void;
  /** Bytes delivered but not yet consumed. */
  #heldBytes = 0;

  constructor(
    stream: ServerHttp2Stream,
    readonly headers: RequestHeaders,
    readonly socket: Socket,
    onException: (error: unknown) => void,
  ) {
    this.#onException = onException;
    this.#stream = stream;
  }

  get isClosed(): boolean {
    return this.#stream.closed || this.#stream.destroyed;
  }

  listen({ data, end, closed }: StreamListener): void {
    let hasClosed = false;
    const close = () => {
      if (!hasClosed) this.#contained(closed);
      hasClosed = true;
    };
    this.#stream.on('data', (piece: Buffer) => {
      this.#heldBytes += piece.length;
      this.#contained(() => data(piece));
      if (this.#heldBytes > 0) this.#stream.pause();
    });
    this.#stream.on('end', () => {
      if (!wasCutOff(this.#stream)) this.#contained(end);
    });
    // `aborted` reports a disconnect immediately; `close` always follows.
    this.#stream.on('aborted', close).on('close', close);
  }

  #contained(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#onException(error);
      this.reset(errorCodes.internalError);
    }
  }

  taken(bytes: number): void {
    this.#heldBytes -= bytes;
    if (this.#heldBytes === 0 && this.#stream.isPaused()) this.#stream.resume();
  }

  respond({ fields }: HeaderBlock, isEnd = false): void {
    if (this.isClosed) return;
    if (fields[':status'] === 100) {
      this.#stream.additionalHeaders({ ':status': 100 });
      return;
    }
    this.isResponseSent = isEnd;
    this.#stream.respond(mutable(fields), { endStream: isEnd, waitForTrailers: !isEnd });
    if (isEnd) this.#endCall();
  }

  /**
   * Resets a gRPC call whose response is complete, as gRPC's own servers do. grpc-go may never end its request, and Node
   * destroys the session when a stream arrives above the limit, before another could be reset to make room.
   */
  #endCall(): void {
    if (!grpcType.test(this.headers['content-type'] ?? '')) return;
    // Node submits trailers in the next turn.
    nextTurn(() => {
      if (!this.isClosed && this.#stream.state.remoteClose !== 1) this.reset(errorCodes.noError);
    });
  }

  write(bytes: Uint8Array, sent?: () => void): void {
    this.#stream.write(bytes, () => sent?.());
  }

  end(trailers: HeaderBlock | undefined, sent?: () => void): void {
    // Wait for both events, in either order.
    let left = 2;
    const step = () => {
      if (--left === 0) sent?.();
    };
    this.#stream.once('wantTrailers', () => {
      this.isResponseSent = true;
      this.#contained(() => this.#stream.sendTrailers(mutable(trailers?.fields ?? {})));
      this.#endCall();
      step();
    });
    this.#stream.once('finish', step).end();
  }

  reset(code: ErrorCode): void {
    if (code === errorCodes.noError) this.#stream.close();
    else this.#stream.close(code);
  }
}

/** Node's types require mutable arrays. */
function mutable(fields: HeaderBlock['fields']): Record<string, string | number | string[]> {
  return Object.fromEntries(
    Object.entries(fields).map(([name, value]) => [name, typeof value === 'object' ? [...value] : value]),
  );
}
