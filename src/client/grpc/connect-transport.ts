// Adapts our connections to the `Transport` of the generated clients: encodes and decodes messages, and fails with
// `CairnError`s. Loaded on first use, because it imports the protobuf runtime.

import {
  create,
  type DescMessage,
  type DescMethod,
  type DescService,
  fromBinary,
  type MessageInitShape,
  toBinary,
} from '@bufbuild/protobuf';
import type { Transport } from '@connectrpc/connect';
import { CairnError } from '../../base/errors.js';
import { envelopeOf } from '../../base/network/envelope.js';
import type { BlobConnection } from '../transport/blob-connection.js';
import type { StreamedCall } from './grpc-connection.js';
import { RequestEnvelopes } from './request-envelopes.js';

export interface StreamCalls {
  /** Resolves when the response starts. `next` returns each message, then undefined. */
  open(call: StreamedCall): Promise<{ next(): Promise<Uint8Array | undefined> }>;
}

/** Ignores per-call headers and deadlines, and response headers, which no caller uses. Streaming requires `open`. */
export function transportOver({ call, open }: Pick<BlobConnection, 'call'> & Partial<StreamCalls>): Transport {
  return {
    async unary(method, signal, _timeout, _headers, input) {
      const response = await call(pathOf(method), encode(method.input, input), signal);
      return new RpcResponse(method, false, fromBinary(method.output, response));
    },
    async stream(method, signal, _timeout, _headers, inputs) {
      if (open === undefined)
        throw new CairnError(
          'unimplemented',
          `streaming calls such as ${method.name} are not supported on this connection`,
        );
      async function* envelopes() {
        for await (const input of inputs) yield encode(method.input, input);
      }
      const response = await open({
        method: pathOf(method),
        envelopes: new RequestEnvelopes(envelopes, false),
        signal,
      });
      async function* messages() {
        for (let next = await response.next(); next !== undefined; next = await response.next()) {
          yield fromBinary(method.output, next);
        }
      }
      return new RpcResponse(method, true, messages());
    },
  };
}

function pathOf({ parent, name }: DescMethod): string {
  return `/${parent.typeName}/${name}`;
}

function encode<Input extends DescMessage>(input: Input, message: MessageInitShape<Input>): Uint8Array {
  try {
    return envelopeOf(toBinary(input, create(input, message)));
  } catch (cause) {
    // The protobuf library's message names the field.
    throw new CairnError('invalid_argument', `an argument has the wrong type: ${(cause as Error).message}`, { cause });
  }
}

/** Creates its headers on demand: the first use of `Headers` makes Node load all of `fetch`. */
class RpcResponse<Method extends DescMethod, Stream extends boolean, Message> {
  constructor(
    readonly method: Method,
    readonly stream: Stream,
    readonly message: Message,
  ) {}

  get service(): DescService {
    return this.method.parent;
  }

  get header(): Headers {
    return new Headers();
  }

  get trailer(): Headers {
    return new Headers();
  }
}
