// Connect over WebSocket: a raw call for tests of the protocol, and a transport for generated clients. The stock connect-web needs
// a newer Connect than the server's, so test/clients installs it separately.

import { on, once } from 'node:events';
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { Code, ConnectError, type Transport } from '@connectrpc/connect';
import { endStreamFromJson } from '@connectrpc/connect/protocol-connect';
import { type ClientOptions, WebSocket } from 'ws';

export interface RawCall {
  readonly webSocket: WebSocket;
  sendHeaders(headers?: Record<string, string>): void;
  sendRequest(message: Uint8Array): void;
  /** The responses. Throws the call's error. */
  responses(): AsyncGenerator<Buffer>;
  /** Skips the responses, and resolves with the name of the call's code, or with `ok`. */
  outcome(): Promise<string>;
}

/** Rejects if the server refuses the handshake. */
export async function openCall(url: string, options: ClientOptions = {}, format = 'proto'): Promise<RawCall> {
  const webSocket = new WebSocket(url, `connectrpc.1+${format}`, options);
  const messages = on(webSocket, 'message', { close: ['close'] }) as AsyncIterable<[Buffer]>;
  await once(webSocket, 'open');
  async function* responses() {
    for await (const [message] of messages) {
      const marker = message.toString('latin1', 0, 1);
      if (marker === 'B') yield message.subarray(1);
      if (marker !== 'S') continue;
      const { error } = endStreamFromJson(message.subarray(1));
      if (error !== undefined) throw error;
      return;
    }
    throw new ConnectError('the connection closed without S', Code.Unknown);
  }
  return {
    webSocket,
    responses,
    sendHeaders: (headers = {}) => webSocket.send(`M${JSON.stringify(Object.entries(headers))}`),
    sendRequest: (message) =>
      webSocket.send(Buffer.concat([Buffer.from('B'), message]), { binary: format === 'proto' }),
    async outcome() {
      try {
        for await (const _ of responses());
        return 'ok';
      } catch (error) {
        return Code[ConnectError.from(error).code];
      }
    },
  };
}

/** Like connect-web, sends the calls that stream their requests over WebSocket. */
export function withWebSocket(others: Transport, baseUrl: string, headers: Record<string, string>): Transport {
  return {
    unary: others.unary,
    async stream(method, signal, timeout, header, input) {
      if (method.methodKind === 'server_streaming') return others.stream(method, signal, timeout, header, input);
      const call = await openCall(`${baseUrl}/${method.parent.typeName}/${method.name}`);
      const cut = () => call.webSocket.terminate();
      signal?.addEventListener('abort', cut);
      async function send() {
        call.sendHeaders(headers);
        for await (const message of input) call.sendRequest(toBinary(method.input, create(method.input, message)));
        call.webSocket.send('C');
      }
      async function* receive() {
        for await (const bytes of call.responses()) yield fromBinary(method.output, bytes);
      }
      send().catch(cut);
      const none = new Headers();
      return { stream: true, service: method.parent, method, header: none, trailer: none, message: receive() };
    },
  };
}
