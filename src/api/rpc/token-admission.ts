// Admits RPCs before anything of their bodies is read: every call by the gate, and Transport calls also by their transport
// token. That token is in `x-cairn-transport-token`, or else in `authorization`. The latter may hold an account's credentials
// instead, so a bearer counts as a transport token only if it has the form of one. A caller that presents only a transport
// token moves blobs as the account that asked for the token.

import { CairnError } from '../../base/errors.js';
import { Transport } from '../../gen/zako/v1/transport/transport_pb.js';
import type { Authorizer } from '../auth/authorizer.js';
import { permissionOfMethod } from '../auth/method-permissions.js';
import { everybody } from '../auth/principal.js';
import type { Admission } from './call/rpc-deps.js';
import type { TokenHolders } from './call/token-holders.js';
import { looksLikeToken, type TransportTokens } from './call/transport-tokens.js';

export interface AdmissionDeps {
  readonly tokens: TransportTokens;
  readonly tokenHolders: TokenHolders;
  readonly authorizer: Authorizer;
  /** `required`: Transport calls without a good token are refused. `optional`: unknown tokens are ignored and counted. */
  readonly transportTokens: 'optional' | 'required';
}

type Header = Pick<Headers, 'get'>;

const tokenHeader = 'x-cairn-transport-token';

/** Admits calls as the gate does, and fails as it does. `unauthenticated` and `overloaded` may also be about transport tokens. */
export function admission(deps: AdmissionDeps): Admission {
  const { authorizer, transportTokens } = deps;
  return (method, header, caller, session) => {
    const presentsNothing = caller.authorization === undefined && header.get(tokenHeader) === null;
    if (presentsNothing && transportTokens === 'optional' && authorizer.isOpen()) return everybody;
    return admit(deps, method, header, caller, session);
  };
}

function admit(
  deps: AdmissionDeps,
  ...[method, header, caller, session]: Parameters<Admission>
): ReturnType<Admission> {
  const need = permissionOfMethod(method);
  if (!method.startsWith(`${Transport.typeName}/`)) return deps.authorizer.admit(caller, need);
  const token = redeemToken(deps, header, session);
  const presentsAccount = caller.authorization !== undefined && bearerToken(header) === undefined;
  if (presentsAccount) return deps.authorizer.admit(caller, need);
  const holder = token === undefined ? undefined : deps.tokenHolders.holder(token, session);
  return deps.authorizer.admit(holder ?? { ...caller, authorization: undefined }, need);
}

/**
 * The token, when it is good. `unauthenticated` when tokens are required and this one is absent, foreign, expired or spent.
 * The session is the HTTP/2 session the call came on, and becomes the token's owner.
 */
function redeemToken({ tokens, transportTokens }: AdmissionDeps, header: Header, session: object | undefined) {
  const required = transportTokens === 'required';
  const token = presentedToken(header);
  if (token === undefined) {
    if (required) throw new CairnError('unauthenticated', 'this server wants the token of GetTransportDetails');
    return undefined;
  }
  const redemption = tokens.redeem(token, session);
  if (redemption === 'redeemed' || redemption === 'owned') return token;
  if (redemption === 'overloaded' && required)
    throw new CairnError('overloaded', 'too many transport tokens are in use');
  if (required) throw new CairnError('unauthenticated', `the transport token is ${redemption}`);
  tokens.countIgnored();
  return undefined;
}

function presentedToken(header: Header): string | undefined {
  return header.get(tokenHeader) ?? bearerToken(header);
}

function bearerToken(header: Header): string | undefined {
  const bearer = /^bearer +(.*)$/i.exec(header.get('authorization') ?? '')?.[1];
  return bearer !== undefined && looksLikeToken(bearer) ? bearer : undefined;
}
