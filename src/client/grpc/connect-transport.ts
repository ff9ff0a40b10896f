// The transport of the generated clients, over a connection of ours: it turns messages into envelopes and back, and fails
// with `CairnError`s. Loaded with the first call that needs it, because it brings the generated code's library along.

import {
  create,
  type DescMessage,
  type DescMethod,
  fromBinary,
  type MessageInitShape,
  toBinary,
} from '@bufbuild/protobuf';
import type { Transport } from '@connectrpc/connect';
import { envelopeOf } from '../../base/envelope.js';
import { CairnError } from '../../base/errors.js';
import type { BlobConnection } from '../transport/blob-connection.js';
import type { StreamedCall } from './grpc-connection.js';
import { RequestEnvelopes } from './request-envelopes.js';

export interface StreamCalls {
  /** Resolves when the answer begins. `next` gives its messages one by one, and undefined after the last. */
  open(call: StreamedCall): Promise<{ next(): Promise<Uint8Array | undefined> }>;
}

/**
 * Headers and deadlines of single calls, and headers of answers, are not passed
 * on, because nothing here uses them. Without `open` there are no streams.
 */
export function transportOver({ call, open }: Pick<BlobConnection, 'call'> & Partial<StreamCalls>): Transport {
  return {
    async unary(method, signal, _timeout, _headers, input) {
      const answer = await call(pathOf(method), encode(method.input, input), signal);
      return { ...common(method), stream: false, message: fromBinary(method.output, answer) };
    },
    async stream(method, signal, _timeout, _headers, inputs) {
      if (open === undefined) throw new CairnError('unimplemented', `${method.name} is a stream`);
      async function* envelopes() {
        for await (const input of inputs) yield encode(method.input, input);
      }
      const answer = await open({ method: pathOf(method), envelopes: new RequestEnvelopes(envelopes, false), signal });
      async function* messages() {
        for (let next = await answer.next(); next !== undefined; next = await answer.next()) {
          yield fromBinary(method.output, next);
        }
      }
      return { ...common(method), stream: true, message: messages() };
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
    // The library's message names the field.
    throw new CairnError('invalid_argument', `an argument has the wrong type: ${(cause as Error).message}`, { cause });
  }
}

function common<Method extends DescMethod>(method: Method) {
  return { service: method.parent, method, header: new Headers(), trailer: new Headers() };
}
