// Signed links. A link is a token that names one target and its maker's credentials. Nothing is stored: each request
// checks the signature, and then that the maker's credentials still allow the request.

import { hash } from 'node:crypto';
import type { Clock } from '../../base/clock.js';
import type { BlobHash } from '../../base/digest.js';
import { CairnError, type ErrorSubject, errorCode } from '../../base/errors.js';
import { accessLimits } from '../../base/limits/access.js';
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
  | {
      readonly kind: 'file';
      readonly fileId: string;
      readonly version: number;
      readonly urlName?: string;
      readonly inline?: true | undefined;
      readonly downloadAs?: string | undefined;
    }
  | { readonly kind: 'upload'; readonly hash: string; readonly size: number }
  | TreeFileTarget
  | FileUploadTarget;

/** A file of a named tree. Links that have been handed out have the kind `blob` for it. */
interface TreeFileTarget {
  readonly kind: 'blob';
  readonly hash: string;
  readonly urlName: string;
  readonly fileName: string;
  readonly inline: true | undefined;
  /** The tree's name and version, and its `treeStampOf`. */
  readonly name: string;
  readonly version: number;
  readonly treeStamp: string;
}

/** Identifies a tree. A link's holder can read its target, and the root's digest would give access to the other files. */
export function treeStampOf(root: BlobHash): string {
  return hash('sha256', root, 'base64url');
}

export interface FileUploadTarget {
  readonly kind: 'uploadFile';
  readonly name: string;
  readonly bytesMax: number;
  /** Undefined for any type. */
  readonly contentType: string | undefined;
  readonly overwrite: boolean;
}

interface LinkData extends Pick<Principal, 'session' | 'accountStamp' | 'issuerStamp' | 'job' | 'grants'> {
  readonly target: LinkTarget;
  /** Browsers may cache the responses until the link ends. */
  readonly isStable?: true | undefined;
}

interface OpenLink extends Pick<LinkData, 'target' | 'isStable'> {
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

export function permissionOfLink({ kind, name }: Pick<LinkTarget, 'kind'> & { readonly name?: string }): Permission {
  const operation = kind === 'upload' || kind === 'uploadFile' ? 'write' : 'read';
  const hasName = kind === 'file' || kind === 'uploadFile' || name !== undefined;
  return `${operation}:${hasName ? 'name' : 'blob'}`;
}

export class Links {
  constructor(private readonly deps: LinksDeps) {}

  /**
   * `expiresAt` is in Unix milliseconds. With `stableSeconds`, the link is the one of the start of the current period of that
   * length. Throws `invalid_argument` for an invalid lifetime.
   */
  async sign(
    maker: Principal,
    target: LinkTarget,
    seconds: number,
    targetName?: string,
    stableSeconds = 0,
  ): Promise<{ token: string; expiresAt: number }> {
    if (!(seconds > 0 && seconds <= linkSecondsMax)) {
      const days = linkSecondsMax / (24 * 3600);
      const hint = stableSeconds > 0 ? '; that of a stable link is two periods unless you set it' : '';
      throw new CairnError('invalid_argument', `the lifetime of a link must be from 1 second to ${days} days${hint}`);
    }
    const operation = target.kind === 'upload' ? 'cache' : target.kind === 'uploadFile' ? 'write' : 'read';
    if (stableSeconds > 0 && operation !== 'read')
      throw new CairnError('invalid_argument', 'an upload link cannot be stable');
    if (stableSeconds >= seconds) {
      const rule = 'its lifetime counts from the start of the period, and must be longer';
      throw new CairnError(
        'invalid_argument',
        `a link of ${seconds} s cannot be stable for ${stableSeconds} s: ${rule}`,
      );
    }
    const now = this.deps.clock.now() / 1000;
    const periodStart = stableSeconds > 0 ? Math.floor(now / stableSeconds) * stableSeconds : undefined;
    const { name, session, accountStamp, issuerStamp, job } = maker;
    // A login outlives its access token.
    const last = (session?.kind === 'login' ? undefined : maker.expiresAt) ?? Number.POSITIVE_INFINITY;
    const expiresAt = Math.min((periodStart ?? Math.ceil(now)) + seconds, Math.floor(last / 1000));
    const isEnough = (grant: Grant) =>
      isGranted(grant, operation) && covers(grant.namespace, targetName ?? grant.namespace);
    const data: LinkData = {
      target,
      session,
      isStable: stableSeconds > 0 || undefined,
      ...(accountStamp && { accountStamp }),
      // An OIDC caller has no record, so the link carries the one grant that it needs.
      ...(issuerStamp && { issuerStamp, job, grants: ownRights(maker).grants.filter(isEnough).slice(0, 1) }),
    };
    const kind = target.kind === 'uploadFile' ? 'upload' : 'link';
    const token = await this.deps.accounts.signed.sign({ kind, name, id: '', turn: 0, expiresAt, data }, periodStart);
    if (token.length > accessLimits.credentialCharactersMax) {
      throw new CairnError('too_large', 'the link would be too long: choose a shorter name');
    }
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
      const { name, data, expiresAt } = await accounts.signed.verify(token, ['link', 'upload']);
      const { target, isStable, ...credentials } = data as LinkData;
      const credential = credentialOf('link', '', token);
      reason = endedLink;
      subject = subjectOf({ name, credential });
      const signer = { ...credentials, name, roles: [], operations: new Set([]), expiresAt: 1000 * expiresAt! };
      const maker = accounts.exist() ? await accounts.authenticator.reauthenticate(signer) : unrestrictedPrincipal;
      authorize(maker, permissionOfLink(target));
      if ('name' in target) authorizeName(maker, target.kind === 'uploadFile' ? 'write' : 'read', target.name);
      const validUntil = Math.min(signer.expiresAt, maker.expiresAt ?? signer.expiresAt);
      return { target, isStable, maker: { ...maker, credential }, validUntil };
    } catch (cause) {
      if (!['unauthenticated', 'permission_denied'].includes(errorCode(cause))) throw cause;
      throw new CairnError('permission_denied', reason, { cause, subject: subject ?? (cause as CairnError).subject });
    }
  }
}
