// The OIDC issuers that a server trusts, and the rules that map their tokens' claims to grants. In the pattern for a
// claim, `*` matches any text, `{name}` matches one segment of a namespace, and `{name...}` a branch or a tag with
// slashes. The rule's grants can use both. Rules have no negation, so fewer claims never give more grants.

import type { JSONWebKeySet } from 'jose';
import { protocolLimits } from '../../../base/limits/protocol.js';
import { isNamespace } from '../../../base/names/namespace.js';
import { isLoopback } from '../../../base/network/loopback.js';
import { type Grant, mergeGrants } from '../grants.js';

/** Tokens name these settings by a hash of their JSON, so the properties must keep their names and their order. */
export interface IssuerSettings {
  /** The `iss` claim. */
  readonly url: string;
  /** The `aud` claim must contain this. */
  readonly audience: string;
  /** The longest lifetime of a token that is created with one of the issuer's. */
  readonly tokenSeconds: number;
  readonly rules: readonly IssuerRule[];
  /** The keys, or their URL. Without it, the discovery document has the URL. */
  readonly jwks?: JSONWebKeySet | string;
}

export interface IssuerRule {
  /** Patterns by the name or the JSON pointer of their claim. All must match. */
  readonly claims: Readonly<Record<string, string>>;
  readonly grants: readonly Grant[];
}

/** The values of claims, under the names that rules have for them. */
export type Claims = Readonly<Record<string, string | readonly string[]>>;

/** The segment that each placeholder stands for. */
type Segments = readonly (readonly [name: string, segment: string])[];

export const placeholder = /\{(\w+)(\.\.\.)?\}/g;

/** Keys that are fetched without TLS could be anyone's. */
export function isTrustedUrl(text: string): boolean {
  if (!URL.canParse(text)) return false;
  const { protocol, hostname } = new URL(text);
  return protocol === 'https:' || (protocol === 'http:' && isLoopback(hostname.replace(/^\[|\]$/g, '')));
}

/** The grants of all rules that match. */
export function grantsOfClaims(rules: readonly IssuerRule[], claims: Claims): Grant[] {
  const filled = rules.flatMap((rule) =>
    matchRule(rule, claims).flatMap((segments) =>
      rule.grants.map(({ namespace, operations }) => ({
        namespace: namespace.replace(placeholder, (_, name: string) => new Map(segments).get(name)!),
        operations,
      })),
    ),
  );
  return mergeGrants(filled.filter(({ namespace }) => isNamespace(namespace)));
}

/** One result for each combination of the values that match, up to `grantsCountMax`. */
function matchRule(rule: IssuerRule, claims: Claims): Segments[] {
  let combinations: Segments[] = [[]];
  for (const [name, pattern] of Object.entries(rule.claims)) {
    const values = Object.hasOwn(claims, name) ? [claims[name]!].flat() : [];
    const matches = values.map((value) => matchValue(pattern, value)).filter((each) => each !== undefined);
    const distinct = [...new Map(matches.map((each) => [each.join(), each])).values()];
    combinations = combinations
      .flatMap((before) => distinct.map((each) => [...before, ...each]))
      .slice(0, protocolLimits.grantsCountMax);
  }
  return combinations;
}

/**
 * Undefined unless the value matches. A name with slashes becomes one segment, or the branch `a` could write below the
 * namespace of `a/b`. Each slash becomes `..`, which git allows in no name, so two names never share a segment.
 */
export function matchValue(pattern: string, value: string): Segments | undefined {
  const source = pattern.replace(/\{\w+(\.\.\.)?\}|\W/g, (part, takesSlashes?: string) => {
    if (part.length > 1) return takesSlashes ? '([\\w./-]+)' : '([\\w.-]+)';
    return part === '*' ? '.*' : RegExp.escape(part);
  });
  const texts = new RegExp(`^${source}$`, 's').exec(value)?.slice(1);
  if (texts === undefined) return undefined;
  const placeholders = [...pattern.matchAll(placeholder)];
  if (placeholders.some(([, , takesSlashes], index) => takesSlashes && !isGitName(texts[index]!))) return undefined;
  return placeholders.map(([, name], index) => [name!, texts[index]!.replaceAll('/', '..')]);
}

function isGitName(text: string): boolean {
  return !text.includes('..') && text.split('/').every((component) => /^[^.]/.test(component));
}
