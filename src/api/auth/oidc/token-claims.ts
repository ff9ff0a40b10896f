// Reads the claims of a verified OIDC token: those that rules match, and those that identify its CI run.

import { accessLimits } from '../../../base/limits/access.js';
import { type Claims, type IssuerRule, matchValue } from './issuer-settings.js';

/** The JSON of the claims that a token carries over from an OIDC token. */
const carriedClaimsBytesMax = 1024;

/** Claims that a stricter rule is likely to add. All claims would make each request of a build 2 KB longer. */
const commonClaims = [
  'repository',
  'repository_id',
  'repository_owner',
  'repository_owner_id',
  'project_path',
  'project_id',
  'namespace_id',
  'ref',
  'ref_type',
  'ref_protected',
  'event_name',
  'pipeline_source',
  'environment',
];

/** Of GitHub Actions, Buildkite, GitLab and Kubernetes. The first claim of a row selects it. */
const runClaims = [
  ['run_id', 'run_attempt'],
  ['build_number', 'job_id'],
  ['pipeline_id', 'job_id'],
  ['/kubernetes.io/pod/name'],
];

/** A name that starts with a slash is a JSON pointer (RFC 6901). Objects and null are no values. */
function valuesOf(payload: object, name: string): string[] {
  const unescaped = (step: string) => step.replaceAll('~1', '/').replaceAll('~0', '~');
  let found: unknown = payload;
  for (const step of name.startsWith('/') ? name.slice(1).split('/').map(unescaped) : [name]) {
    found = typeof found === 'object' && found !== null ? new Map(Object.entries(found)).get(step) : undefined;
  }
  return [found].flat().flatMap((value) => (['string', 'number', 'boolean'].includes(typeof value) ? `${value}` : []));
}

function claimsOf(names: readonly string[], read: (name: string) => string[]): Claims {
  const found = names.map((name) => [name, read(name)] as const).filter(([, values]) => values.length > 0);
  return Object.fromEntries(found.map(([name, values]) => [name, values.length > 1 ? values : values[0]!]));
}

const namesIn = (rules: readonly IssuerRule[]) => [...new Set(rules.flatMap((rule) => Object.keys(rule.claims)))];

/** The subject, and the claims that the rules name. */
export function namedClaims(rules: readonly IssuerRule[], payload: object): Claims {
  return claimsOf(['sub', ...namesIn(rules)], (name) => valuesOf(payload, name));
}

/** The claims by which later rules judge a job. If they are too long, only the values that match now, or else none. */
export function carriedClaims(rules: readonly IssuerRule[], payload: object): Claims {
  const fitting = (claims: Claims) =>
    Buffer.byteLength(JSON.stringify(claims)) <= carriedClaimsBytesMax ? claims : undefined;
  const all = (name: string) => valuesOf(payload, name);
  const matching = (name: string) =>
    all(name).filter((value) =>
      rules.some(({ claims }) => Object.hasOwn(claims, name) && matchValue(claims[name]!, value)),
    );
  const names = namesIn(rules);
  return fitting(claimsOf([...names, ...commonClaims], all)) ?? fitting(claimsOf(names, matching)) ?? {};
}

export function runOf(payload: object): string | undefined {
  const names = runClaims.find(([first]) => valuesOf(payload, first!).length > 0);
  const values = names?.flatMap((name) => valuesOf(payload, name));
  return values?.join('/').slice(0, accessLimits.writerTextCharactersMax);
}

/** For the audit log. */
export function loginDetails(payload: object): Record<string, string | undefined> {
  const first = (...names: string[]) => names.flatMap((name) => valuesOf(payload, name))[0];
  return {
    issuer: first('iss'),
    jti: first('jti'),
    actor: first('actor', 'user_login'),
    ref: first('ref', 'build_branch'),
    commit: first('sha', 'build_commit'),
  };
}
