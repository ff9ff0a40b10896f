// The call context that batch methods need, from the general handler or the fast path.

import { Code, type HandlerContext } from '@connectrpc/connect';
import type { Principal } from '../../auth/principal.js';
import type { ErrorContext } from '../../common/error-map.js';
import type { HeldBytes } from '../../flow/held-bytes.js';
import { callStateKey, principalOf } from '../call/call-state.js';
import type { RpcDeps } from '../call/rpc-deps.js';

export interface BatchCall {
  readonly signal: AbortSignal;
  readonly principal: Principal;
  /** For translating the errors of individual items. */
  readonly errors: ErrorContext;
  /** Whether the response is JSON, which encodes bytes as base64. */
  readonly json: boolean;
  /** If set, reserves the response's bytes from the memory budget. */
  readonly held: Pick<HeldBytes, 'reserve' | 'take' | 'give'> | undefined;
}

export function batchCall({ logger }: Pick<RpcDeps, 'logger'>, context: HandlerContext): BatchCall {
  const method = `${context.service.typeName}/${context.method.name}`;
  const { id: callId = '', held } = context.values.get(callStateKey) ?? {};
  return {
    signal: context.signal,
    principal: principalOf(context),
    errors: { logger, method, callId, outOfRange: Code.OutOfRange },
    json: respondsInJson(context),
    held,
  };
}

export function respondsInJson({ requestHeader }: HandlerContext): boolean {
  return requestHeader.get('content-type')?.includes('json') ?? false;
}
