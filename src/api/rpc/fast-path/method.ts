// The form in which a method is handed to the fast path.

import type { DescMethod } from '@bufbuild/protobuf';
import {
  create,
  type DescMessage,
  type DescMethodUnary,
  type MessageInitShape,
  type MessageShape,
  toBinary,
} from '@bufbuild/protobuf';
import { envelopeOf } from '../../../base/envelope.js';
import type { BatchCall } from '../blobs/batch-call.js';
import type { MessageLimitTable } from '../call/message-limits.js';
import type { LaneCall } from './call.js';
import type { RequestMessages } from './request-messages.js';
import { messageReader } from './request-messages.js';

/** Sends the response except for its last pieces, which it returns. */
export type Serve = (call: LaneCall, messages: RequestMessages) => Promise<readonly Uint8Array[]>;

export interface LaneMethod {
  /** `package.Service/Method`. */
  readonly name: string;
  readonly serve: Serve;
  /** Whether the method streams in both directions, which HTTP/1.1 cannot carry. */
  readonly needsHttp2: boolean;
  /** The Connect protocol does not use envelopes for unary methods. */
  readonly isUnary: boolean;
  /** Whether the responses compress well. */
  readonly isText?: boolean;
  /** As in `RpcService`. */
  readonly messageLimits?: MessageLimitTable;
}

export function laneMethod({ parent, name, methodKind }: DescMethod, serve: Serve): LaneMethod {
  const needsHttp2 = methodKind === 'bidi_streaming';
  return { name: `${parent.typeName}/${name}`, serve, needsHttp2, isUnary: methodKind === 'unary' };
}

/** A unary method that calls the general handler's implementation directly, without Connect's overhead. */
export function laneUnary<Input extends DescMessage, Output extends DescMessage>(
  method: DescMethodUnary<Input, Output>,
  answer: (request: MessageShape<Input>, call: BatchCall) => Promise<MessageInitShape<Output>>,
): LaneMethod {
  const { input, output } = method;
  const read = messageReader(input);
  return laneMethod(method, async (call, messages) => {
    // Copied, since a decoded message refers to its bytes: it may be kept, or sent to another thread with all of their memory.
    const request = await messages.only('unary', (bytes, cost) => read(new Uint8Array(bytes), cost));
    messages.release();
    return [envelopeOf(toBinary(output, create(output, await answer(request, call.batch))))];
  });
}
