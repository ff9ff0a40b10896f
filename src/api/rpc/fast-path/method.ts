// A call that the lane serves.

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

/** Sends the answer but for its last bytes, and returns those. */
export type Serve = (call: LaneCall, messages: RequestMessages) => Promise<readonly Uint8Array[]>;

export interface LaneMethod {
  /** `package.Service/Method`. */
  readonly name: string;
  readonly serve: Serve;
  /** Answers while the request is still coming, which HTTP/1.1 cannot carry. */
  readonly needsHttp2: boolean;
  /** In the Connect protocol there are no envelopes around the messages of such a method. */
  readonly isUnary: boolean;
  /** Its answers shrink when they are compressed. */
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
