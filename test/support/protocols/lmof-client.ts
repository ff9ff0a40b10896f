// A simple LMOF client for tests. It writes whatever the test wants, valid or not, and reads whole messages.

import type { Duplex } from 'node:stream';
import type { Message } from '@bufbuild/protobuf';
import { create, fromBinary, type MessageInitShape, toBinary } from '@bufbuild/protobuf';
import type { GenMessage } from '@bufbuild/protobuf/codegenv2';
import { decodeHeader, encodeHeader, type Header, headerBytes } from '../../../src/api/lmof/header.js';
import { type Action, messageTypes } from '../../../src/api/lmof/message-types.js';
import { type Response, ResponseSchema } from '../../../src/gen/cairn/lmof/v2/lmof_pb.js';

export interface Received {
  readonly header: Header;
  readonly body: Buffer;
}

function jsonBody(action: Action, requestId: bigint, data: unknown, extra: object = {}): Buffer {
  const text = JSON.stringify({ type: `${action}_REQUEST`, data, ...extra });
  return Buffer.from(text.replace('{', `{"request_id":${requestId},`));
}

export class LmofClient {
  readonly stream: Duplex;
  readonly #received: Received[] = [];
  #bytes: Buffer = Buffer.alloc(0);
  #ended = false;
  #wake: () => void = () => {};

  constructor(stream: Duplex) {
    this.stream = stream;
    stream.on('data', (piece: Buffer) => {
      this.#bytes = Buffer.concat([this.#bytes, piece]);
      this.#cut();
      this.#wake();
    });
    const end = () => {
      this.#ended = true;
      this.#wake();
    };
    stream.on('end', end).on('close', end).on('error', end);
  }

  /** Sends a request of version 1. */
  sendJson(action: Action, requestId: bigint, data: unknown, extra: object = {}): void {
    this.send(1, messageTypes[`${action}_REQUEST`], requestId, jsonBody(action, requestId, data, extra));
  }

  /** Sends the body only after `before`. Resolves to whether a response has arrived. */
  async sendJsonLate(action: Action, requestId: bigint, data: unknown, before: () => Promise<void>): Promise<boolean> {
    const body = jsonBody(action, requestId, data);
    // The response to the heartbeat shows that the server has the header too.
    this.stream.cork();
    this.sendJson('HEARTBEAT', 0n, {});
    this.send(1, messageTypes[`${action}_REQUEST`], requestId, body.subarray(0, 1), BigInt(body.length));
    this.stream.uncork();
    await this.receive();
    await before();
    this.stream.write(body.subarray(1));
    const response = await this.receive();
    return response !== undefined && this.#received.unshift(response) > 0;
  }

  /** Sends a request of version 2. */
  sendMessage<M extends Message>(
    action: Action,
    requestId: bigint,
    schema: GenMessage<M>,
    message: MessageInitShape<GenMessage<M>>,
    content: Uint8Array = new Uint8Array(0),
  ): void {
    const bytes = toBinary(schema, create(schema, message));
    const length = Buffer.alloc(4);
    length.writeUInt32BE(bytes.length);
    this.send(2, messageTypes[`${action}_REQUEST`], requestId, Buffer.concat([length, bytes, content]));
  }

  send(version: number, type: number, requestId: bigint, body: Uint8Array, length = BigInt(body.length)): void {
    this.stream.write(encodeHeader({ version, type, length, requestId }));
    if (body.length > 0) this.stream.write(body);
  }

  /** The next message; undefined when the server has ended. */
  async receive(): Promise<Received | undefined> {
    for (;;) {
      const next = this.#received.shift();
      if (next !== undefined || this.#ended) return next;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  /** The next message of version 1. `text` is the JSON as received, with all digits of the request id. */
  async receiveJson(): Promise<{
    readonly type: string;
    readonly request_id: number;
    readonly text: string;
    readonly data?: unknown;
  }> {
    const text = `${(await this.receive())?.body}`;
    return { ...JSON.parse(text), text };
  }

  /** The next message of version 2, with the content that follows it. */
  async receiveMessage(): Promise<{
    readonly requestId: bigint;
    readonly response: Response;
    readonly content: Buffer;
  }> {
    const { header, body } = (await this.receive())!;
    const end = 4 + body.readUInt32BE();
    const response = fromBinary(ResponseSchema, body.subarray(4, end));
    return { requestId: header.requestId, response, content: body.subarray(end) };
  }

  #cut(): void {
    while (this.#bytes.length >= headerBytes) {
      const header = decodeHeader(this.#bytes);
      const end = headerBytes + Number(header.length);
      if (this.#bytes.length < end) return;
      this.#received.push({ header, body: this.#bytes.subarray(headerBytes, end) });
      this.#bytes = this.#bytes.subarray(end);
    }
  }
}
