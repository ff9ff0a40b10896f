// A call that the lane serves.

import type { DescMethod } from '@bufbuild/protobuf';
import type { MessageLimitTable } from '../call/message-limits.js';
import type { LaneCall } from './call.js';
import type { RequestMessages } from './request-messages.js';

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
