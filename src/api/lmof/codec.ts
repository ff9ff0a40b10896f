// A codec reads and writes the message bodies of one LMOF version. Everything else is shared by all versions.

import type { LumeoError } from '../common/error-map.js';
import type { HeldBytes } from '../flow/held-bytes.js';
import type { AnyRequest, AnyResponse } from './lmof-messages.js';
import type { MessageBody } from './message-body.js';
import type { Action } from './message-types.js';

export interface Codec {
  readonly version: number;
  /** The maximum size of a request body. A request of unknown type is skipped if it is within this size. */
  bodyBytesMax(action: Action | undefined): number;
  /** Decodes a request, or throws `invalid_argument`. An upload's content may still be arriving through `body`. */
  read(action: Action, requestId: bigint, body: MessageBody, held: HeldBytes): Promise<AnyRequest>;
  /** Yields the messages of a response, each as buffers to send in order. Their memory is charged to `held`. */
  respond(requestId: bigint, response: AnyResponse, held: HeldBytes): AsyncIterable<readonly Uint8Array[]>;
  /** `action` is undefined for an unknown request type. The error response then echoes that type. */
  fail(
    requestId: bigint,
    request: { readonly type: number; readonly action: Action | undefined },
    failure: LumeoError,
  ): readonly Uint8Array[];
}
