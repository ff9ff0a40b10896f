// Signed links. A link is a token that names one target and its maker's credentials. Nothing is stored: each request
// checks the signature, and then that the maker's credentials still allow the request.

import type { Clock } from '../../base/clock.js';
import { CairnError, type ErrorSubject, errorCode } from '../../base/errors.js';
import { covers } from '../../base/names/namespace.js';
import type { Accounts } from './accounts.js';
import { type Grant, isGranted, ownRights } from './grants.js';
import {
  authorize,
  authorizeName,
  type Permission,
  type Principal,
  subjectOf,
  unrestrictedPrincipal,
} from './principal.js';
import { credentialOf } from './signed-tokens.js';

/** Longest lifetime of a signed link. */
export const linkSecondsMax = 30 * 24 * 3600;

/**
 * Hashes are in hex. `name` is the name that the maker needed the right to read. `urlName` is the name in which the
 * link was issued to end. Links without one also answer under the names of side files.
 */
export type LinkTarget =
  | { readonly kind: 'blob'; readonly hash: string; readonly urlName?: string }
  | { readonly kind: 'tree'; readonly hash: string; readonly name?: string; readonly version?: number }
  | { readonly kind: 'file'; readonly fileId: string; readonly version: number; readonly urlName?: string }
  | { readonly kind: 'upload'; readonly hash: string; readonly size: number };

interface LinkData extends Pick<Principal, 'session' | 'accountStamp' | 'issuerStamp' | 'job' | 'grants'> {
  readonly target: LinkTarget;
}

interface OpenLink {
  readonly target: LinkTarget;
  /** With its current rights. */
  readonly maker: Principal;
  /** When the link, its signing key or its maker's credentials expire, in Unix milliseconds. */
  readonly validUntil: number;
}

export interface LinksDeps {
  readonly accounts: Pick<Accounts, 'signed' | 'authenticator' | 'exist'>;
  readonly clock: Pick<Clock, 'now'>;
}

export const endedLink = "the link has ended with its maker's credentials or rights";

export function permissionOfLink({ kind }: Pick<LinkTarget, 'kind'>): Permission {
  return kind === 'upload' ? 'write:blob' : 'read:blob';
}

export class Links {
  constructor(private readonly deps: LinksDeps) {}

  /** `expiresAt` is in Unix milliseconds. Throws `invalid_argument` for an invalid lifetime. */
  async sign(
    maker: Principal,
    target: LinkTarget,
    seconds: number,
    targetName?: string,
  ): Promise<{ token: string; expiresAt: number }> {
    if (!(seconds > 0 && seconds <= linkSecondsMax)) {
      const days = linkSecondsMax / (24 * 3600);
      throw new CairnError('invalid_argument', `the lifetime of a link must be from 1 second to ${days} days`);
    }
    const { name, session, accountStamp, issuerStamp, job } = maker;
    // A login outlives its access token.
    const last = (session?.kind === 'login' ? undefined : maker.expiresAt) ?? Number.POSITIVE_INFINITY;
    const expiresAt = Math.min(Math.ceil(this.deps.clock.now() / 1000) + seconds, Math.floor(last / 1000));
    const isEnough = (grant: Grant) =>
      isGranted(grant, target.kind === 'upload' ? 'cache' : 'read') &&
      covers(grant.namespace, targetName ?? grant.namespace);
    const data: LinkData = {
      target,
      session,
      ...(accountStamp && { accountStamp }),
      // An OIDC caller has no record, so the link carries the one grant that it needs.
      ...(issuerStamp && { issuerStamp, job, grants: ownRights(maker).grants.filter(isEnough).slice(0, 1) }),
    };
    const token = await this.deps.accounts.signed.sign({ kind: 'link', name, id: '', turn: 0, expiresAt, data });
    return { token, expiresAt: 1000 * expiresAt };
  }

  /**
   * The caller must check the name of a file. Throws `permission_denied`, and never `unauthenticated`, for which a browser
   * would ask for a password.
   */
  async open(token: string): Promise<OpenLink> {
    const { accounts } = this.deps;
    let reason = 'the link is invalid or has expired';
    let subject: ErrorSubject | undefined;
    try {
      const { name, data, expiresAt } = await accounts.signed.verify(token, ['link']);
      const { target, ...credentials } = data as LinkData;
      const credential = credentialOf('link', '', token);
      reason = endedLink;
      subject = subjectOf({ name, credential });
      const signer = { ...credentials, name, roles: [], operations: new Set([]), expiresAt: 1000 * expiresAt! };
      const maker = accounts.exist() ? await accounts.authenticator.reauthenticate(signer) : unrestrictedPrincipal;
      authorize(maker, permissionOfLink(target));
      if (target.kind === 'tree' && target.name !== undefined) authorizeName(maker, 'read', target.name);
      const validUntil = Math.min(signer.expiresAt, maker.expiresAt ?? signer.expiresAt);
      return { target, maker: { ...maker, credential }, validUntil };
    } catch (cause) {
      if (!['unauthenticated', 'permission_denied'].includes(errorCode(cause))) throw cause;
      throw new CairnError('permission_denied', reason, { cause, subject: subject ?? (cause as CairnError).subject });
    }
  }
}
