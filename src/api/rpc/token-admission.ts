// Admits RPCs before their bodies are read. The authorizer checks every call, and Transport calls may also need a
// transport token. That token is in `x-cairn-transport-token` or in `authorization`, where a bearer token counts as one
// only if it is a UUID. A caller that presents only a transport token acts as the account that obtained it.

import { CairnError, errorCode } from '../../base/errors.js';
import { AccountService } from '../../gen/cairn/v1/account_service_pb.js';
import { Transport } from '../../gen/zako/v1/transport/transport_pb.js';
import type { Authorizer } from '../auth/authorizer.js';
import { unrestrictedPrincipal } from '../auth/principal.js';
import { permissionOfMethod } from './call/method-rules.js';
import type { Admission } from './call/rpc-deps.js';
import type { TokenHolders } from './call/token-holders.js';
import { looksLikeToken, type TransportTokens } from './call/transport-tokens.js';

export interface AdmissionDeps {
  readonly tokens: TransportTokens;
  readonly tokenHolders: TokenHolders;
  readonly authorizer: Authorizer;
  /** See `Accounts.awaitsFirst`. */
  awaitsFirstAccount(): boolean;
  /** `required` refuses Transport calls without a valid token. `optional` ignores and counts invalid tokens. */
  readonly transportTokens: 'optional' | 'required';
}

type Header = Pick<Headers, 'get'>;

const tokenHeader = 'x-cairn-transport-token';
const transportPrefix = `${Transport.typeName}/`;
const createUser = `${AccountService.typeName}/${AccountService.method.createUser.name}`;

/** Throws what the authorizer throws, and also `unauthenticated` or `overloaded` for transport tokens. */
export function admission(deps: AdmissionDeps): Admission {
  const { authorizer, transportTokens } = deps;
  return (method, header, caller, session) => {
    const presentsNothing = caller.authorization === undefined && header.get(tokenHeader) === null;
    if (presentsNothing && transportTokens === 'optional' && authorizer.isOpen()) return unrestrictedPrincipal;
    if (deps.awaitsFirstAccount() && method === createUser) return unrestrictedPrincipal;
    return admit(deps, method, header, caller, session);
  };
}

/** If not, the authorizer alone decides. */
export function involvesTransportToken(
  mode: AdmissionDeps['transportTokens'],
  method: string,
  header: Header,
): boolean {
  return method.startsWith(transportPrefix) && (mode === 'required' || presentedToken(header) !== undefined);
}

function admit(
  deps: AdmissionDeps,
  ...[method, header, caller, session]: Parameters<Admission>
): ReturnType<Admission> {
  const need = permissionOfMethod(method);
  if (!involvesTransportToken(deps.transportTokens, method, header)) return deps.authorizer.admit(caller, need);
  const token = presentedToken(header);
  if (token === undefined)
    throw new CairnError('unauthenticated', 'this server requires a token from GetTransportDetails');
  const defect = redeemTransportToken(deps, token, session);
  const presentsAccount = caller.authorization !== undefined && bearerToken(header) === undefined;
  if (presentsAccount) return deps.authorizer.admit(caller, need);
  const holder = defect === undefined ? deps.tokenHolders.holder(token, session) : undefined;
  const admitHolder = () => deps.authorizer.admit(holder ?? { ...caller, authorization: undefined }, need);
  if (defect === undefined) return admitHolder();
  return Promise.resolve()
    .then(admitHolder)
    .catch((error) => {
      if (errorCode(error) !== 'unauthenticated') throw error;
      const advice = `keep the account's token in authorization, and send this one as ${tokenHeader}`;
      throw new CairnError('unauthenticated', `the transport token is ${defect}: ${advice}`);
    });
}

/**
 * Binds a valid token to the HTTP/2 session. For another, returns why it is ignored. If tokens are required, throws
 * `unauthenticated` instead, or `overloaded` if too many are in use.
 */
function redeemTransportToken({ tokens, transportTokens }: AdmissionDeps, token: string, session: object | undefined) {
  const required = transportTokens === 'required';
  const redemption = tokens.redeem(token, session);
  if (redemption === 'redeemed' || redemption === 'owned') return undefined;
  if (redemption === 'overloaded' && required)
    throw new CairnError('overloaded', 'too many transport tokens are in use');
  if (required) throw new CairnError('unauthenticated', `the transport token is ${redemption}`);
  tokens.countIgnored();
  return redemption === 'overloaded' ? 'one of too many' : redemption;
}

function presentedToken(header: Header): string | undefined {
  return header.get(tokenHeader) ?? bearerToken(header);
}

function bearerToken(header: Header): string | undefined {
  const bearer = /^bearer +(.*)$/i.exec(header.get('authorization') ?? '')?.[1];
  return bearer !== undefined && looksLikeToken(bearer) ? bearer : undefined;
}
