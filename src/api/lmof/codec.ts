// A codec is one version of LMOF: how its bodies are read and written. All else in this folder is the same for every version.

import type { LumeoError } from '../common/error-map.js';
import type { HeldBytes } from '../flow/held-bytes.js';
import type { AnyAnswer, AnyRequest } from './lmof-messages.js';
import type { MessageBody } from './message-body.js';
import type { Action } from './message-types.js';

export interface Codec {
  readonly version: number;
  /** Longest body that a request may have. A request of an unknown type is skipped up to this length. */
  bodyBytesMax(action: Action | undefined): number;
  /**
   * Reads a request. The content of an upload may still be arriving when this resolves: it is read through `body`.
   * `invalid_argument` when the request is malformed.
   */
  read(action: Action, requestId: bigint, body: MessageBody, held: HeldBytes): Promise<AnyRequest>;
  /** The messages of an answer, each as parts to be sent in order. The memory that they take is charged to `held`. */
  answer(requestId: bigint, answer: AnyAnswer, held: HeldBytes): AsyncIterable<readonly Uint8Array[]>;
  /** `action` is undefined for a request of an unknown type, whose answer carries the type of the request. */
  fail(
    requestId: bigint,
    request: { readonly type: number; readonly action: Action | undefined },
    failure: LumeoError,
  ): readonly Uint8Array[];
}
