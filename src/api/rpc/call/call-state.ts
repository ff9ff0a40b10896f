// The state of one call in flight. The handler creates it, and the interceptor records the outcome.

import { Code, type ConnectError, type ContextKey, createContextKey, type HandlerContext } from '@connectrpc/connect';
import type { Protection } from '../../../base/store/blob-store.js';
import { protectionFor } from '../../auth/blob-protection.js';
import type { Caller } from '../../auth/credentials.js';
import { anonymousPrincipal, type Principal } from '../../auth/principal.js';
import type { CallWatch } from '../../auth/revocation-watch.js';
import type { AuditMark, LoggedMiss } from '../../common/call-log.js';
import type { HeldBytes } from '../../flow/held-bytes.js';

export interface CallState {
  readonly id: string;
  /** `package.Service/Method`. */
  readonly method: string;
  /** The caller's account, once it is authenticated. */
  account: string;
  caller?: Principal;
  /** `ok` or a Connect code's name, once it is known. */
  code: string | undefined;
  /** The memory that is charged to the call. */
  readonly held?: HeldBytes;
  /** Why the call was not admitted, or was revoked. Its body is not read from then on. */
  refusal?: ConnectError;
  /** The rechecks of the caller's right. */
  watch?: CallWatch | undefined;
  audit?: AuditMark | undefined;
  miss?: LoggedMiss | undefined;
}

/** Undefined for calls through an in-process router. */
export const callStateKey: ContextKey<CallState | undefined> = createContextKey<CallState | undefined>(undefined, {
  description: 'state of the call',
});

export const principalKey: ContextKey<Principal> = createContextKey<Principal>(anonymousPrincipal, {
  description: 'principal',
});

export function principalOf({ values }: Pick<HandlerContext, 'values'>): Principal {
  return values.get(principalKey);
}

/** What the lookup of a cache key needs of its call. */
export function lookupCallOf(context: HandlerContext) {
  return {
    signal: context.signal,
    principal: principalOf(context),
    protection: protectionOf(context),
    markMiss(miss: LoggedMiss): void {
      const call = context.values.get(callStateKey);
      if (call) call.miss = miss;
    },
  };
}

/** For the lookups of a call. */
export function protectionOf({ values, requestHeader }: HandlerContext): Protection | undefined {
  return protectionFor(values.get(principalKey), (name) => requestHeader.get(name));
}

/** The credentials that the caller presented. */
export const callerKey: ContextKey<Caller> = createContextKey<Caller>(
  { authorization: undefined, address: '', certificateName: undefined },
  { description: 'caller' },
);

/** The Connect protocol's name for a code, such as `not_found`. */
export function codeName(code: Code): string {
  return Code[code].replace(/(?!^)[A-Z]/g, '_$&').toLowerCase();
}
