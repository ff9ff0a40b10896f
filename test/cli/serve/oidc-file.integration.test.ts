import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { grantsOfClaims } from '../../../src/api/auth/oidc/issuer-settings.js';
import { readOidcFile } from '../../../src/cli/serve/oidc-file.js';
import { signingKey } from '../../support/access/signing-key.js';
import { readProjectFile } from '../../support/runner/source-tree.js';
import { testDirectory } from '../../support/servers/tiers.js';

const examples = [...readProjectFile('docs/operating/oidc.md').matchAll(/^```toml\n(.*?)^```/gms)].map(
  ([, text]) => text!,
);
const [github, gitlab] = examples as [string, string];

async function read(text: string, keys = '') {
  const path = join(await testDirectory(), 'oidc.toml');
  await writeFile(path, text);
  await writeFile(join(path, '../cluster-keys.json'), keys);
  return readOidcFile(path);
}

const ofGitlab = { project_path: 'acme/mobile', pipeline_source: 'push', ref_type: 'branch' };

it.each([
  [0, { repository: 'acme/web', event_name: 'push', ref: 'refs/heads/main' }, 'web/main=read,write'],
  [
    0,
    { repository: 'acme/web', event_name: 'pull_request', ref: 'refs/pull/7/merge' },
    'web/main=read web/pr/7=read,write',
  ],
  [0, { repository: 'acme/web', event_name: 'pull_request_target', ref: 'refs/heads/main' }, 'web/main=read'],
  [0, { repository: 'fork/web', event_name: 'push', ref: 'refs/heads/main' }, ''],
  [1, { ...ofGitlab, ref: 'main', ref_protected: 'true' }, 'mobile/branch/main=read,write mobile/main=read,write'],
  [1, { ...ofGitlab, ref: 'feature/login' }, 'mobile/branch/feature..login=read,write mobile/main=read'],
  [1, { ...ofGitlab, ref: 'c++' }, 'mobile/main=read'],
  [
    1,
    { ...ofGitlab, ref_type: 'tag', ref: 'main', ref_protected: 'true' },
    'mobile/main=read mobile/tag/main=read,write',
  ],
])("the manual's issuer %i maps %j", async (index, claims, expected) => {
  const { rules } = (await read(`\ufeff${github}${gitlab}`.replaceAll('\n', '\r\n')))[index]!;
  expect(
    grantsOfClaims(rules, claims)
      .map(({ namespace, operations }) => `${namespace}=${operations}`)
      .join(' '),
  ).toBe(expected);
});

it.each([
  ['audience', 'audiences', 'issuer 1: audience'],
  ['https://token', 'http://token', 'url must start with https://'],
  ['repository = "acme/web" }', 'repository = "*" }', 'rule 1: it would match'],
  ['repository = "acme/web" }', 'ref = "refs/heads/main" }', 'rule 1: it would match'],
  ['"web/pr/{number}" =', '"web/pr/{id}" =', 'placeholder {id}'],
  ['"read,write"', '"read,admin"', 'but not admin'],
  ['"web/main" =', '"web/main/" =', 'invalid namespace'],
])('refuses %j changed to %j', (before, after, message) =>
  expect(read(github.replace(before, after))).rejects.toThrow(message),
);

it('reads the keys of `jwks` from beside the file, and refuses all but public ones', async () => {
  const [, text = ''] = /^```toml\n(.*?)^```/ms.exec(readProjectFile('docs/reference/oidc.md'))!;
  const { jwk } = signingKey();
  expect(await read(text, JSON.stringify({ keys: [jwk] }))).toMatchObject([{ jwks: { keys: [jwk] } }]);
  for (const keys of [undefined, [], [{ ...jwk, d: jwk.x }], [{ kty: 'oct', k: 'AA' }]])
    await expect(read(text, JSON.stringify({ keys }))).rejects.toMatchObject({ code: 'invalid_argument' });
  await expect(read(text.replace('cluster-keys.json', 'http://issuer.invalid/keys'))).rejects.toThrow('https://');
});

it('gives the settings the JSON of the last release, whose hash is in the tokens that nodes of both releases exchange', async () => {
  const [settings] = await read(gitlab);
  expect(JSON.stringify({ ...settings, rules: settings!.rules.slice(0, 1) })).toBe(
    '{"url":"https://gitlab.com","audience":"https://cairn.example.com","tokenSeconds":3600,"rules":' +
      '[{"claims":{"project_path":"acme/mobile"},"grants":[{"namespace":"mobile/main","operations":["read"]}]}]}',
  );
});

const withClaims = (example: string, claims: string) => example.replace(/^claims = .*/m, `claims = { ${claims} }`);

it.each([
  [0, 'sub = "repo:*:ref:refs/heads/main"'],
  [0, 'sub = "repo:{org}/{repo}:*"'],
  [0, 'sub = "repo:acme*"'],
  [0, 'repository = "acme*/web"'],
  [0, 'repository_id = "12*"'],
  [0, 'repository_visibility = "private"'],
  [0, 'runner_environment = "self-hosted"'],
  [0, 'base_ref = "main"'],
  [0, 'workflow = "CI", ref = "refs/heads/main"'],
  [0, 'job_workflow_ref = "acme/shared/*"'],
  [1, 'sub = "project_path:*:ref:main"'],
  [1, 'namespace_path = "acme{rest}"'],
])('refuses a rule of the public issuer %i with only %s, but not of another', async (index, claims) => {
  const text = withClaims(examples[index]!, claims);
  await expect(read(text)).rejects.toMatchObject({ code: 'invalid_argument' });
  expect(await read(text.replace(/^url = .*/m, 'url = "https://issuer.invalid"'))).toHaveLength(1);
});

it.each([
  [0, 'sub = "repo:acme/{repo}:*"'],
  [0, 'sub = "repository_owner:acme:*"'],
  [0, 'repository = "acme/*"'],
  [0, 'repository_owner_id = "12"'],
  [1, 'sub = "project_path:acme/*"'],
  [1, 'namespace_path = "acme"'],
])('accepts a rule of the public issuer %i with %s', async (index, claims) => {
  expect(await read(withClaims(examples[index]!, claims))).toHaveLength(1);
});

it.each([
  ['audience = ', 'audience\u00a0= ', '\\u00a0'],
  ['"read"', '"read\u200b"', '\\u200b'],
])('shows an invisible character at %s', async (from, to, want) => {
  await expect(read(github.replace(from, to))).rejects.toThrow(want);
});
