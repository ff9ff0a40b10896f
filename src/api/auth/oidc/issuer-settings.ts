// The OIDC issuers that a server trusts, and the rules that map their tokens' claims to grants. In the pattern for a
// claim, `*` matches any text, and `{name}` matches one segment of a namespace, which the rule's grants can use.

import { isLoopback } from '../../../base/loopback.js';
import { isNamespace } from '../../../base/namespace.js';
import { type Grant, mergeGrants } from '../grants.js';

export interface IssuerSettings {
  /** The `iss` claim. */
  readonly url: string;
  /** The `aud` claim must contain this. */
  readonly audience: string;
  /** The longest lifetime of a token that is created with one of the issuer's. */
  readonly tokenSeconds: number;
  readonly rules: readonly IssuerRule[];
}

export interface IssuerRule {
  /** Patterns by the name of their claim. All must match. */
  readonly claims: Readonly<Record<string, string>>;
  readonly grants: readonly Grant[];
}

export const placeholder = /\{(\w+)\}/g;

/** Keys that are fetched without TLS could be anyone's. */
export function isTrustedUrl(text: string): boolean {
  if (!URL.canParse(text)) return false;
  const { protocol, hostname } = new URL(text);
  return protocol === 'https:' || (protocol === 'http:' && isLoopback(hostname.replace(/^\[|\]$/g, '')));
}

/** The grants of all rules that match. */
export function grantsOfClaims(rules: readonly IssuerRule[], claims: Readonly<Record<string, unknown>>): Grant[] {
  return mergeGrants(
    rules.flatMap((rule) => {
      const segments = new Map<string, string>();
      const isMatch = ([name, pattern]: [string, string]) => matches(pattern, claims[name], segments);
      if (!Object.entries(rule.claims).every(isMatch)) return [];
      const filled = rule.grants.map(({ namespace, operations }) => ({
        namespace: namespace.replace(placeholder, (_, name: string) => segments.get(name)!),
        operations,
      }));
      return filled.filter(({ namespace }) => isNamespace(namespace));
    }),
  );
}

/** Adds what the placeholders matched to `segments`. A claim that is a list matches if one of its values does. */
function matches(pattern: string, claim: unknown, segments: Map<string, string>): boolean {
  const names = [...pattern.matchAll(placeholder)].map(([, name]) => name!);
  const source = pattern.replace(/\{\w+\}|\W/g, (part) => {
    if (part.length > 1) return '([\\w.-]+)';
    return part === '*' ? '.*' : `\\u${part.charCodeAt(0).toString(16).padStart(4, '0')}`;
  });
  const expression = new RegExp(`^${source}$`, 's');
  return [claim].flat().some((value) => {
    const found = ['string', 'number', 'boolean'].includes(typeof value) ? expression.exec(String(value)) : null;
    for (const [index, segment] of found?.slice(1).entries() ?? []) segments.set(names[index]!, segment);
    return found !== null;
  });
}
