// Methods with one small message each way on the lane. The generated code and the functions that answer are those of the general
// handler; they are called directly, since the rest of that handler costs several times what they do.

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
import { type LaneMethod, laneMethod } from './method.js';
import { messageReader } from './request-messages.js';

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
