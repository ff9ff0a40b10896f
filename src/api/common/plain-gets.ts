// HTTP/1.1 connections whose clients ask for blobs or ranges of them one by one, as build caches and readers of large files do. Node's
// server takes longer for such a request than all that Cairn does for it. So as long as every piece that arrives is one whole GET of a
// blob, in its plainest spelling, that server is left out. The first piece that is anything else takes the connection to Node's server,
// for good.

import type { IncomingHttpHeaders } from 'node:http';
import type { Socket } from 'node:net';
import { type BlobHash, parseHash } from '../../base/digest.js';
import { limits } from '../../base/limits.js';
import type { ByteRange } from '../../base/range.js';

export interface PlainGet {
  readonly hash: BlobHash;
  /** As the client asks for it: it may lie outside the blob. Undefined for all. */
  readonly range: ByteRange | undefined;
  readonly authorization: string | undefined;
}

export interface GetListener {
  /** Whether GETs with these headers may be answered here. A connection remembers it until its headers change. */
  admits(headers: IncomingHttpHeaders): boolean;
  /** Whether it was answered; if not, nothing was done. Never rejects. */
  answer(get: PlainGet, socket: Socket): boolean | Promise<boolean>;
}

/** The header lines of a connection's last request, without its range. */
interface AdmittedHeaders extends Pick<PlainGet, 'authorization'> {
  readonly lines: string;
}

const requestLine = /^GET \/blobs\/([0-9a-f]{64}) HTTP\/1\.1\r\n/;
const requestLineLength = `GET /blobs/${'0'.repeat(64)} HTTP/1.1\r\n`.length;
/**
 * A whole line that is not the last: the last is the blank one. With at most 15 digits, so that a number holds each position exactly.
 */
const rangeLine = /(?<=^|\r\n)range: ?bytes=(\d{1,15})-(\d{1,15})\r\n(?!$)/i;
/** Lines that all servers and proxies read alike, and nothing behind them. */
const headerLines = /^(?:[!#$%&'*+.^_`|~0-9A-Za-z-]+:[\t\x20-\x7e]*\r\n)+\r\n$/;
/** With one of them more may follow, or the answer begins otherwise. */
const otherFraming = ['content-length', 'transfer-encoding', 'expect', 'upgrade', 'trailer', 'te'];

export class PlainGets {
  readonly #listener: GetListener;
  readonly #handOver: (socket: Socket) => void;
  readonly #onException: (error: unknown) => void;
  readonly #sockets = new Set<Socket>();
  /** Those whose client waits for an answer. */
  readonly #busy = new Set<Socket>();
  #isDraining = false;

  /** `handOver` gets sockets with all that was not answered. `onException` gets what the listener throws, which closes that connection. */
  constructor(listener: GetListener, handOver: (socket: Socket) => void, onException: (error: unknown) => void) {
    this.#onException = onException;
    this.#listener = listener;
    this.#handOver = handOver;
  }

  serve(socket: Socket): void {
    let admitted: AdmittedHeaders | undefined;
    const fail = (error: unknown) => {
      this.#onException(error);
      this.#busy.delete(socket);
      socket.destroy();
    };
    const onData = (piece: Buffer) => {
      try {
        take(piece);
      } catch (error) {
        fail(error);
      }
    };
    const take = (piece: Buffer) => {
      if (this.#busy.has(socket)) return;
      const text = piece.toString('latin1');
      const hex = requestLine.exec(text)?.[1];
      const { range, lines } = withoutRange(text.slice(requestLineLength));
      if (hex !== undefined && lines !== admitted?.lines) admitted = this.#admit(lines);
      // A client that does not take its answers as fast as it asks for them needs more patience than there is here.
      if (hex === undefined || admitted === undefined || socket.writableNeedDrain) {
        giveBack(piece);
        leave();
        return;
      }
      const { authorization } = admitted;
      const answering = this.#listener.answer({ hash: parseHash(hex), range, authorization }, socket);
      if (answering === true) return;
      giveBack(piece);
      if (answering === false) leave();
      else answerSoon(piece, answering).catch(fail);
    };
    const giveBack = (piece: Buffer) => {
      socket.pause();
      socket.unshift(piece);
    };
    const answerSoon = async (piece: Buffer, answering: Promise<boolean>) => {
      this.#busy.add(socket);
      // As long as the socket has the request, it does not end, even if the client says nothing more.
      const isAnswered = await answering;
      if (isAnswered) socket.read(piece.length);
      this.#busy.delete(socket);
      if (!isAnswered) leave();
      else if (this.#isDraining) socket.destroySoon();
      else socket.resume();
    };
    const leave = () => {
      socket.off('data', onData);
      // One tick later the stream has noticed that nobody listens, and keeps the piece for the next who does. Until then somebody has to
      // hear of errors, since one that nobody hears of would end the process.
      process.nextTick(() => {
        if (socket.destroyed) return;
        release();
        this.#handOver(socket);
        socket.resume();
      });
    };
    const onOver = () => {
      if (!this.#busy.has(socket)) socket.destroySoon();
    };
    const onError = () => {};
    const release = () => {
      this.#sockets.delete(socket);
      socket.off('data', onData).off('end', onOver).off('timeout', onOver).off('error', onError).off('close', release);
      socket.setTimeout(0);
    };
    this.#sockets.add(socket);
    socket.on('data', onData).on('end', onOver).on('timeout', onOver).on('error', onError).on('close', release);
    socket.setTimeout(limits.idleConnectionMillisecondsMax);
  }

  #admit(lines: string): AdmittedHeaders | undefined {
    const headers = lines.length <= limits.plainHeadersBytesMax ? parseHeaders(lines) : undefined;
    if (headers === undefined || !this.#listener.admits(headers)) return undefined;
    return { lines, authorization: headers.authorization };
  }

  /** Closes the connections, once the clients have their answers. */
  drain(): void {
    this.#isDraining = true;
    for (const socket of this.#sockets) if (!this.#busy.has(socket)) socket.destroySoon();
  }
}

/** Clients that read ranges send the same headers again, but for this one. A second one of it stays. */
function withoutRange(lines: string): { readonly range: ByteRange | undefined; readonly lines: string } {
  const found = rangeLine.exec(lines);
  if (found === null) return { range: undefined, lines };
  const others = lines.slice(0, found.index) + lines.slice(found.index + found[0].length);
  return { range: { start: Number(found[1]), end: Number(found[2]) + 1 }, lines: others };
}

/** Undefined for what should be left to a full parser. */
function parseHeaders(lines: string): IncomingHttpHeaders | undefined {
  if (!headerLines.test(lines)) return undefined;
  const headers: IncomingHttpHeaders = Object.create(null);
  for (const line of lines.slice(0, -4).split('\r\n')) {
    const colon = line.indexOf(':');
    const name = line.slice(0, colon).toLowerCase();
    if (name in headers) return undefined;
    headers[name] = line.slice(colon + 1).trim();
  }
  const { host, connection = 'keep-alive' } = headers;
  if (host === undefined || connection.toLowerCase() !== 'keep-alive') return undefined;
  return otherFraming.some((name) => name in headers) ? undefined : headers;
}
