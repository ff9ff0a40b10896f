// Serves the conformance suite's service on the RPC fast path.

import { create, type DescService, type Message, toBinary } from '@bufbuild/protobuf';
import { createHandlerContext, type HandlerContext } from '@connectrpc/connect';
import { type FastPathMethod, fastPathMethod } from '../../../src/api/rpc/fast-path/method.js';
import { messageReader } from '../../../src/api/rpc/fast-path/request-messages.js';
import { envelopeOf } from '../../../src/base/network/envelope.js';

type Fields = Record<string, unknown>;
type Handler = (
  input: Message | AsyncIterable<Message>,
  context: HandlerContext,
) => Promise<Fields> | AsyncIterable<Fields>;

export function fastPathMethods(service: DescService, implementation: object): FastPathMethod[] {
  return service.methods.flatMap((method) => {
    const handler = (implementation as Partial<Record<string, Handler>>)[method.localName];
    if (handler === undefined) return [];
    const { input, output, methodKind } = method;
    const read = messageReader(input);
    const encode = (fields: Fields) => [envelopeOf(toBinary(output, create(output, fields)))];
    return fastPathMethod(method, async (call, messages) => {
      const received = Object.entries(call.requestHeaders).filter(([name]) => !name.startsWith(':'));
      const context = createHandlerContext({
        service,
        method,
        url: '',
        requestMethod: 'POST',
        protocolName: call.requestHeaders['content-type']!.includes('grpc') ? 'grpc' : 'connect',
        requestHeader: Object.fromEntries(received.map(([name, value]) => [name, String(value)])),
      });
      call.setMetadata({ header: context.responseHeader, trailer: context.responseTrailer });
      // The service echoes earlier messages, and the fast path reuses a message's memory for the next one.
      const next = () => messages.next((bytes, cost) => read(Uint8Array.from(bytes), cost));
      async function* all() {
        for (let message = await next(); message !== undefined; message = await next()) yield message;
      }
      const hasOne = methodKind === 'unary' || methodKind === 'server_streaming';
      const kind = methodKind === 'unary' ? 'unary' : 'server-streaming';
      const result = handler(hasOne ? await messages.only(kind, read) : all(), context);
      const last = result instanceof Promise ? encode(await result) : [];
      if (!(result instanceof Promise)) for await (const fields of result) await call.send(encode(fields));
      call.throwIfAborted();
      return last;
    });
  });
}
