// The server side of one HTTP/2 connection (RFC 9113), over any socket. Each request is passed to `onStream`.
//
// A stream error resets only that stream. A connection error, or an exhausted flood budget, ends the connection with
// GOAWAY. A frame that both nginx and Go tolerate is no connection error, because clients are tested against those.
// `drain` shuts down gracefully: streams that the peer has opened may finish.

import type { Socket } from 'node:net';
import type { ByteBudget } from '../../base/async/byte-budget.js';
import type { Clock } from '../../base/clock.js';
import { connectionLimits } from '../../base/limits/connection.js';
import { TransientMap } from '../../base/memory/transient-map.js';
import { freeBuffer } from '../../base/node/buffers.js';
import { mib } from '../../base/units.js';
import { FloodBudget } from './flood-budget.js';
import { FrameReader } from './frame-reader.js';
import { FrameWriter } from './frame-writer.js';
import { HeaderBlock } from './header-block.js';
import { HeaderDecoder } from './header-decoder.js';
import { HeaderFrames, type ReceivedBlock, refuseSelfDependence, withoutPadding } from './header-frames.js';
import type { OpenStreams } from './open-streams.js';
import { Overdraft } from './overdraft.js';
import {
  ConnectionError,
  type ErrorCode,
  errorCodes,
  frameFlags,
  frameTypes,
  initialWindowBytes,
  lastStreamIdMax,
  readUint32,
} from './protocol.js';
import { ReceiveWindow } from './receive-window.js';
import { areTrailers, requestHeaders } from './request-headers.js';
import { Sender } from './sender.js';
import type { ServerStream } from './server-stream.js';
import { decodeSettings, initialWindowSetting, ownSettings } from './settings.js';
import { Stream, type StreamOwner } from './stream.js';

/** Backpressure: the session stops reading from a peer that has left this many bytes unread. */
const unsentSessionBytesMax = 4 * mib;
/** Interval of the check for an idle session. */
export const silentSessionMilliseconds = 300_000;
/** Time that a peer has to acknowledge a graceful GOAWAY. */
export const goAwayMillisecondsMax = 1000;

export interface SessionDeps {
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
  /** Grants the memory for enlarged stream windows. */
  readonly budget: Pick<ByteBudget, 'take' | 'give'>;
  /** Timeout for the peer's initial SETTINGS frame. */
  readonly settingsMilliseconds: number;
  /** Shared by all sessions. */
  readonly openStreams: OpenStreams;
  readonly onStream: (stream: ServerStream) => void;
  /** Receives unexpected exceptions. One from a stream's listener resets that stream; any other ends the connection. */
  readonly onException: (error: unknown) => void;
}

const peerMistakes = new Set<ErrorCode>([
  errorCodes.protocolError,
  errorCodes.flowControlError,
  errorCodes.streamClosed,
]);
const noBytes = new Uint8Array(0);
const probe = Uint8Array.from({ length: 8 }, (_, index) => index);
const headersTooLarge = new HeaderBlock({ ':status': 431 });
const methodNotAllowed = new HeaderBlock({ ':status': 405 });

export class Session {
  readonly #socket: Socket;
  readonly #writer: FrameWriter;
  readonly #sender: Sender;
  readonly #owner: StreamOwner;
  readonly #streams = new TransientMap<Stream>();
  /** Those of the streams whose responses are complete, oldest first. */
  readonly #lingering = new Set<Stream>();
  readonly #window = new ReceiveWindow(connectionLimits.sessionWindowBytes);
  readonly #headerFrames = new HeaderFrames();
  readonly #headerDecoder = new HeaderDecoder();
  readonly #floodBudget: FloodBudget;
  readonly #cancelSettingsTimeout: () => void;
  readonly #openedAt: number;
  #cancelWatch = () => {};
  /** Received bytes for which the connection window has not reopened. */
  #withheldBytes = 0;
  #hasSettings = false;
  #lastStreamId = 0;
  /**
   * Streams recently reset by the server, whose frames may still be in flight. Remembering the concurrent stream limit
   * is enough: before the peer opens another stream, it has seen an earlier one close and stopped sending on it.
   */
  readonly #ownResets = new Set<number>();
  /** Streams that the peer has reset, or caused to be reset. */
  #resetCount = 0;
  /** The target of the current DATA frame; undefined if its payload is discarded. */
  #dataStream: Stream | undefined;
  #dataIsEnd = false;
  #isDraining = false;
  /** Further streams are refused. */
  #isClosing = false;
  /** Further input is ignored. */
  #isOver = false;
  /** Whether any bytes were sent or received since the last idle check. */
  #hasMoved = true;
  #isProbed = false;

  constructor(
    socket: Socket,
    private readonly deps: SessionDeps,
  ) {
    this.#socket = socket;
    this.#openedAt = deps.clock.monotonic();
    this.#writer = new FrameWriter(socket);
    this.#floodBudget = new FloodBudget(deps.clock);
    this.#sender = new Sender(this.#writer, this.#floodBudget);
    this.#owner = {
      socket,
      writer: this.#writer,
      sender: this.#sender,
      budget: deps.budget,
      overdraft: new Overdraft(deps.openStreams, (bytes) => {
        if (this.#isOver) return;
        this.#writer.frame(frameTypes.settings, 0, 0, initialWindowSetting(bytes));
        this.#sender.schedule();
      }),
      clock: deps.clock,
      roundTripMilliseconds: undefined,
      reset: (stream, code) => {
        this.#writeReset(stream.id, code);
        this.#forget(stream);
        if (peerMistakes.has(code)) this.#countReset(stream);
      },
      responded: (stream) => this.#responded(stream),
      forget: (stream) => this.#forget(stream),
      onException: deps.onException,
    };
    const reader = new FrameReader({
      frame: (type, flags, streamId, payload) => this.#frame(type, flags, streamId, payload),
      dataBegins: (flags, streamId, length) => this.#beginData(flags, streamId, length),
      data: (piece) => this.#dataStream?.receive(piece),
      dataEnds: () => this.#endData(),
    });
    socket.on('data', (chunk: Buffer) => this.#read(reader, chunk));
    socket.on('drain', () => {
      this.#hasMoved = true;
      socket.resume();
      this.#sender.flush();
    });
    // A `close` follows.
    socket.on('error', () => {});
    socket.on('close', () => this.#closed());
    this.#cancelSettingsTimeout = deps.clock.after(deps.settingsMilliseconds, () => socket.destroy());
    this.#watch();
    this.#writer.frame(frameTypes.settings, 0, 0, ownSettings);
    this.#writer.windowUpdate(0, connectionLimits.sessionWindowBytes - initialWindowBytes);
    this.#sender.schedule();
  }

  /** Starts a graceful shutdown: the peer must open no more streams, and the connection ends after the last one. */
  drain(): void {
    if (this.#isDraining || this.#isOver) return;
    this.#isDraining = true;
    // New streams may still be in flight. They have all arrived once the peer acknowledges the PING.
    this.#writer.goAway(lastStreamIdMax, errorCodes.noError);
    this.#ping();
    this.deps.clock.after(goAwayMillisecondsMax, () => this.#refuseStreams());
  }

  #refuseStreams(): void {
    if (this.#isClosing || this.#isOver) return;
    this.#isClosing = true;
    this.#writer.goAway(this.#lastStreamId, errorCodes.noError);
    this.#sender.schedule();
    if (this.#streams.size === 0) this.#end();
  }

  #ping(): void {
    this.#writer.frame(frameTypes.ping, 0, 0, probe);
    this.#sender.schedule();
  }

  /**
   * Flushes and half-closes the connection. A full close while the peer is still sending could discard data in flight
   * to it, so the peer is left to close, unless it is silent for `silentMilliseconds`.
   */
  #end(silentMilliseconds: number = connectionLimits.abortGraceMillisecondsMax): void {
    this.#isOver = true;
    this.#sender.flush();
    this.#writer.send();
    const wait = () => {
      const { bytesRead } = this.#socket;
      this.deps.clock.after(silentMilliseconds, () => {
        if (this.#socket.bytesRead === bytesRead) this.#socket.destroy();
        else wait();
      });
    };
    this.#socket.end(wait);
    this.#socket.resume();
  }

  #fail({ code, message }: ConnectionError): void {
    this.#writer.goAway(this.#lastStreamId, code, message);
    this.#end();
    this.#closeStreams();
  }

  #closed(): void {
    this.#isOver = true;
    this.#cancelSettingsTimeout();
    this.#cancelWatch();
    this.#closeStreams();
    this.#owner.overdraft.release();
    // The socket discards the frames, which releases their memory.
    this.#writer.send();
  }

  #closeStreams(): void {
    const streams = [...this.#streams.values()];
    this.#streams.clear();
    for (const stream of streams) this.#close(stream);
  }

  #responded(stream: Stream): void {
    this.#floodBudget.refill();
    if (stream.hasEnded) {
      this.#forget(stream);
      return;
    }
    this.#lingering.add(stream);
    this.deps.openStreams.lingering.add(stream);
  }

  #close(stream: Stream): void {
    if (this.#lingering.delete(stream)) this.deps.openStreams.lingering.delete(stream);
    this.deps.openStreams.close();
    stream.close();
  }

  /**
   * Periodic idle check. Closes a connection that is unused, or whose peer neither reads nor acknowledges a PING, and
   * resets stalled streams. A silent peer is detected after one to three intervals.
   */
  #watch(): void {
    this.#cancelWatch = this.deps.clock.after(silentSessionMilliseconds, () => {
      for (const stream of this.#streams.values()) stream.resetIfStalled();
      // An idle connection is about to close, and the acknowledgment would count as activity.
      if (this.#hasMoved) this.#owner.overdraft.revokeIfUnused();
      if (this.#hasMoved) this.#isProbed = false;
      else if (this.#isProbed || this.#isOver) this.#socket.destroy();
      else if (this.#streams.size === 0 && !this.#isDraining) this.drain();
      else {
        this.#isProbed = true;
        this.#ping();
      }
      this.#hasMoved = false;
      this.#watch();
    });
  }

  #read(reader: FrameReader, chunk: Buffer): void {
    if (this.#isOver) return;
    this.#hasMoved = true;
    try {
      reader.read(chunk);
    } catch (error) {
      if (!(error instanceof ConnectionError)) this.deps.onException(error);
      this.#fail(
        error instanceof ConnectionError ? error : new ConnectionError(errorCodes.internalError, 'internal error'),
      );
    }
    freeBuffer(chunk);
    // Backpressure: stop reading requests from a peer that does not read its responses.
    const isHeldUp = this.#writer.isFull && this.#writer.unsentBytes > unsentSessionBytesMax;
    if (isHeldUp && !this.#isOver) this.#socket.pause();
  }

  #frame(type: number, flags: number, streamId: number, payload: Buffer): void {
    if (this.#isOver) return;
    this.#refuseInterruption(type, streamId);
    switch (type) {
      case frameTypes.data: {
        // Only padded DATA frames get here.
        const bytes = withoutPadding(payload);
        this.#beginData(flags, streamId, payload.length);
        this.#dataStream?.taken(payload.length - bytes.length);
        this.#dataStream?.receive(bytes);
        this.#endData();
        return;
      }
      case frameTypes.headers:
        if (streamId % 2 === 0) throw new ConnectionError(errorCodes.protocolError, 'client stream ids must be odd');
        this.#headers(this.#headerFrames.begin(flags, streamId, payload));
        return;
      case frameTypes.continuation:
        this.#headers(this.#headerFrames.continue(flags, payload));
        return;
      case frameTypes.resetStream:
        this.#receiveReset(streamId, payload);
        return;
      case frameTypes.windowUpdate:
        this.#widen(streamId, payload);
        return;
      case frameTypes.pushPromise:
        throw new ConnectionError(errorCodes.protocolError, 'PUSH_PROMISE from a client');
    }
    this.#floodBudget.spend();
    switch (type) {
      case frameTypes.priority:
        if (streamId === 0) throw new ConnectionError(errorCodes.protocolError, 'PRIORITY on stream 0');
        if (payload.length !== 5) throw new ConnectionError(errorCodes.frameSizeError, 'PRIORITY must be 5 bytes');
        refuseSelfDependence(streamId, payload);
        return;
      case frameTypes.settings:
        refuseStream(streamId, 'SETTINGS');
        this.#settings(flags, payload);
        return;
      case frameTypes.ping:
        refuseStream(streamId, 'PING');
        if (payload.length !== 8) throw new ConnectionError(errorCodes.frameSizeError, 'PING must be 8 bytes');
        if ((flags & frameFlags.ack) === 0) this.#acknowledge(frameTypes.ping, payload);
        else if (this.#isDraining) this.#refuseStreams();
        return;
      case frameTypes.goAway:
        refuseStream(streamId, 'GOAWAY');
        return;
    }
    // Unknown frame types are extensions, and are ignored.
  }

  #refuseInterruption(type: number, streamId: number): void {
    const { openStreamId } = this.#headerFrames;
    if (openStreamId !== undefined && (type !== frameTypes.continuation || streamId !== openStreamId)) {
      throw new ConnectionError(errorCodes.protocolError, 'expected a CONTINUATION frame');
    }
    if (!this.#hasSettings && type !== frameTypes.settings) {
      throw new ConnectionError(errorCodes.protocolError, 'the first frame must be SETTINGS');
    }
  }

  #acknowledge(type: number, payload: Uint8Array): void {
    this.#writer.frame(type, frameFlags.ack, 0, payload);
    this.#sender.schedule();
  }

  #settings(flags: number, payload: Buffer): void {
    if ((flags & frameFlags.ack) !== 0) {
      if (payload.length > 0) throw new ConnectionError(errorCodes.frameSizeError, 'a SETTINGS ack must be empty');
      this.#owner.roundTripMilliseconds ??= this.deps.clock.monotonic() - this.#openedAt;
      this.#owner.overdraft.acknowledged(this.#streams.values());
      this.#credit(0);
      return;
    }
    const { initialWindow, frameBytesMax, tableBytes } = decodeSettings(payload);
    if (frameBytesMax !== undefined) this.#sender.frameBytesMax = frameBytesMax;
    if (tableBytes !== undefined) this.#writer.limitTable(tableBytes);
    if (initialWindow !== undefined) {
      const more = initialWindow - this.#sender.initialWindow;
      this.#sender.initialWindow = initialWindow;
      for (const stream of this.#streams.values()) stream.widenPeer(more);
    }
    this.#hasSettings = true;
    this.#cancelSettingsTimeout();
    this.#acknowledge(frameTypes.settings, noBytes);
  }

  #widen(streamId: number, payload: Buffer): void {
    if (payload.length !== 4) throw new ConnectionError(errorCodes.frameSizeError, 'WINDOW_UPDATE must be 4 bytes');
    const bytes = readUint32(payload, 0) & 0x7fffffff;
    if (bytes < connectionLimits.windowUpdateBytesMin) this.#floodBudget.spend();
    if (streamId === 0) {
      if (bytes === 0) throw new ConnectionError(errorCodes.protocolError, 'WINDOW_UPDATE of 0');
      this.#sender.widen(bytes);
      return;
    }
    this.#refuseIdle(streamId);
    const stream = this.#streams.get(streamId);
    if (bytes === 0) stream?.reset(errorCodes.protocolError);
    else stream?.widenPeer(bytes);
  }

  #receiveReset(streamId: number, payload: Buffer): void {
    if (payload.length !== 4) throw new ConnectionError(errorCodes.frameSizeError, 'RST_STREAM must be 4 bytes');
    this.#refuseIdle(streamId);
    this.#floodBudget.spend();
    const stream = this.#streams.get(streamId);
    if (stream === undefined) return;
    this.#forget(stream);
    this.#countReset(stream);
  }

  /**
   * Defends against rapid reset: a reset stream no longer counts as open, but its handler may still be working. After
   * many resets the connection is drained, which harms no other stream. Streams with a complete response do not count.
   */
  #countReset({ isResponseSent }: Stream): void {
    if (!isResponseSent && ++this.#resetCount === connectionLimits.streamResetsCountMax) this.drain();
  }

  /** Idempotent. */
  #forget(stream: Stream): void {
    if (!this.#streams.delete(stream.id)) return;
    this.#close(stream);
    // The peer may still be receiving a whole response, so wait longer.
    if (this.#isClosing && this.#streams.size === 0 && !this.#isOver)
      this.#end(connectionLimits.lingerSilentMilliseconds);
  }

  #refuseIdle(streamId: number): void {
    if (streamId === 0 || streamId > this.#lastStreamId || streamId % 2 === 0) {
      throw new ConnectionError(errorCodes.protocolError, `stream ${streamId} is not open`);
    }
  }

  #beginData(flags: number, streamId: number, length: number): void {
    if (this.#isOver) return;
    this.#refuseInterruption(frameTypes.data, streamId);
    this.#refuseIdle(streamId);
    if (!this.#window.receive(length))
      throw new ConnectionError(errorCodes.flowControlError, 'connection window exceeded');
    this.#credit(length);
    this.#dataIsEnd = (flags & frameFlags.endStream) !== 0;
    const stream = this.#openStream(streamId);
    if (length === 0 && (stream === undefined || !this.#dataIsEnd)) this.#floodBudget.spend();
    this.#dataStream = stream?.admits(length) ? stream : undefined;
  }

  /** Reopens the connection window on receipt, not on consumption. Stream windows bound what is buffered. */
  #credit(bytes: number): void {
    this.#withheldBytes += bytes;
    if (this.#owner.overdraft.isRevoking) return;
    const more = this.#window.take(this.#withheldBytes);
    this.#withheldBytes = 0;
    if (more === 0) return;
    this.#writer.windowUpdate(0, more);
    this.#sender.schedule();
  }

  #endData(): void {
    const stream = this.#dataStream;
    this.#dataStream = undefined;
    if (this.#dataIsEnd) stream?.receiveEnd();
  }

  /**
   * Returns the stream if the peer may still send on it. A late frame is an error of its stream alone: grpc-java sends
   * its queued DATA after its own RST_STREAM.
   */
  #openStream(streamId: number): Stream | undefined {
    const stream = this.#streams.get(streamId);
    if (stream !== undefined && !stream.hasEnded) return stream;
    if (this.#ownResets.has(streamId)) return undefined;
    this.#floodBudget.spend();
    if (stream === undefined) this.#writeReset(streamId, errorCodes.streamClosed);
    else stream.reset(errorCodes.streamClosed);
    return undefined;
  }

  #headers(block: ReceivedBlock | undefined): void {
    if (block === undefined) return;
    const { streamId, isEnd, bytes } = block;
    const headers = this.#headerDecoder.decode(bytes);
    if (streamId <= this.#lastStreamId) {
      if (this.#streams.get(streamId) === undefined && !this.#ownResets.has(streamId)) {
        throw new ConnectionError(errorCodes.streamClosed, `stream ${streamId} cannot be opened again`);
      }
      const stream = this.#openStream(streamId);
      // Request trailers are validated, then ignored.
      if (isEnd && headers !== undefined && areTrailers(headers)) stream?.receiveEnd();
      else stream?.reset(errorCodes.protocolError);
      return;
    }
    this.#lastStreamId = streamId;
    const request = headers === undefined ? {} : requestHeaders(headers);
    if (request === undefined || this.#isClosing || !this.deps.openStreams.open(this.#streams.size, this.#lingering)) {
      this.#floodBudget.spend();
      this.#writeReset(streamId, request === undefined ? errorCodes.protocolError : errorCodes.refusedStream);
      return;
    }
    const stream = new Stream(this.#owner, streamId, request);
    this.#streams.set(streamId, stream);
    if (headers === undefined) refuse(stream, headersTooLarge);
    else if (request[':method'] === 'CONNECT') refuse(stream, methodNotAllowed);
    else this.deps.onStream(stream);
    if (isEnd) stream.receiveEnd();
  }

  #writeReset(streamId: number, code: ErrorCode): void {
    this.#writer.resetStream(streamId, code);
    this.#sender.schedule();
    this.#ownResets.add(streamId);
    if (this.#ownResets.size <= connectionLimits.streamsPerSessionCountMax) return;
    const [oldest] = this.#ownResets;
    this.#ownResets.delete(oldest!);
  }
}

function refuse(stream: Stream, head: HeaderBlock): void {
  stream.respond(head, true);
  stream.reset(errorCodes.noError);
}

function refuseStream(streamId: number, what: string): void {
  if (streamId !== 0) throw new ConnectionError(errorCodes.protocolError, `${what} must be sent on stream 0`);
}
