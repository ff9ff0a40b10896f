// Methods with one small message each way on the lane. The generated code and the functions that answer are those of the general
// handler; they are called directly, since the rest of that handler costs several times what they do.

import { create, type DescMessage, type MessageInitShape, type MessageShape, toBinary } from '@bufbuild/protobuf';
import { envelopeOf } from '../../../base/envelope.js';
import type { BatchCall } from '../blobs/batch-call.js';
import type { FastPathDeps } from '../call/rpc-deps.js';
import type { LaneCall } from './call.js';
import { messageReader, type RequestMessages } from './request-messages.js';

export function laneUnary<Input extends DescMessage, Output extends DescMessage>(
  { input, output }: { readonly input: Input; readonly output: Output },
  answer: (request: MessageShape<Input>, call: BatchCall) => Promise<MessageInitShape<Output>>,
): (deps: FastPathDeps, call: LaneCall, messages: RequestMessages) => Promise<readonly Uint8Array[]> {
  const read = messageReader(input);
  return async (_parts, call, messages) => {
    // Copied, since a decoded message refers to its bytes: it may be kept, or sent to another thread with all of their memory.
    const request = await messages.only('unary', (bytes, cost) => read(new Uint8Array(bytes), cost));
    messages.release();
    return [envelopeOf(toBinary(output, create(output, await answer(request, call.batch))))];
  };
}
