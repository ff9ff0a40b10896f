// Whether an OIDC rule is limited to the jobs of one owner. A public issuer signs tokens for everyone's jobs, with any
// audience that they ask for, and a job's author chooses most other claims.

/** By claim, what a pattern must look like to fix the owner. A wildcard may follow only the end of the owner's name. */
type OwnerClaims = Readonly<Record<string, RegExp>>;

const exact = /^[^*{]+$/;
const path = /^[^*{/]+(\/|$)/;

const publicIssuers = new Map<string, OwnerClaims>([
  [
    'https://token.actions.githubusercontent.com',
    // `job_workflow_ref` is not among them, since any repository can call a public reusable workflow.
    {
      repository: path,
      repository_id: exact,
      repository_owner: exact,
      repository_owner_id: exact,
      enterprise: exact,
      enterprise_id: exact,
      workflow_ref: path,
      sub: /^(repo|(repository|repository_owner|enterprise)(_id)?):[^*{/:@]+([/:@]|$)/,
    },
  ],
  [
    'https://gitlab.com',
    {
      project_path: path,
      project_id: exact,
      namespace_path: path,
      namespace_id: exact,
      job_project_path: path,
      job_project_id: exact,
      job_namespace_path: path,
      job_namespace_id: exact,
      sub: /^project_(path|id):[^*{/:]+([/:]|$)/,
    },
  ],
  [
    'https://agent.buildkite.com',
    {
      organization_slug: exact,
      organization_id: exact,
      pipeline_id: exact,
      cluster_id: exact,
      sub: /^organization:[^*{:]+:/,
    },
  ],
]);

/** The claims that can name an owner. Undefined unless the issuer is known to be public. */
export function ownerClaimsOf(issuerUrl: string): string[] | undefined {
  const claims = publicIssuers.get(issuerUrl);
  return claims && Object.keys(claims);
}

/** An unknown issuer may be a private installation of a known one, or have a subject for each caller. */
export function namesOwner(issuerUrl: string, patterns: Readonly<Record<string, string>>): boolean {
  const known = publicIssuers.get(issuerUrl);
  const candidates: OwnerClaims[] = known
    ? [known]
    : [...publicIssuers.values(), { sub: exact, '/kubernetes.io/namespace': exact }];
  return candidates.some((claims) => Object.entries(claims).some(([name, form]) => form.test(patterns[name] ?? '')));
}
