// One server on loopback plays S3, STS, SSO and the metadata services of containers and instances.

import { createHash } from 'node:crypto';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { inspect } from 'node:util';
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { systemClock } from '../../../../src/base/clock.js';
import { systemRandom } from '../../../../src/base/random.js';
import { openObjectStore } from '../../../../src/lib/object-store/open-object-store.js';
import { objectStoreEnvironment } from '../../../../src/server/backend/open-bucket.js';
import { useAuthority } from '../../../support/network/certificates.js';
import { runCairn } from '../../../support/processes/cairn-process.js';
import {
  type ScriptedResponse,
  type ScriptedServer,
  type SeenRequest,
  startScriptedServer,
} from '../../../support/servers/scripted-server.js';

type Texts = Readonly<Record<string, string>>;

/** In both, `$HOME` and `$URL` stand for the test's directory and server. */
interface Setup {
  readonly variables?: Texts;
  readonly files?: Texts;
}

const authority = useAuthority();
const expiry = '2100-01-01T00:00:00Z';
const keysOf = (id: string) => `aws_access_key_id = ${id}\naws_secret_access_key = very-secret\n`;
const issued = (AccessKeyId: string) =>
  JSON.stringify({ Version: 1, AccessKeyId, SecretAccessKey: 's', Token: 't', Expiration: expiry });
const signerOf = ({ headers }: SeenRequest) => /Credential=([\w-]+)/.exec(headers.authorization ?? '')?.[1];
const refusal = (status: number, code: string) => ({
  status,
  body: `<ErrorResponse><Error><Code>${code}</Code></Error></ErrorResponse>`,
});
const identity = { AWS_WEB_IDENTITY_TOKEN_FILE: '$HOME/token', AWS_ROLE_ARN: 'arn:a:b' };

let home: string;
let server: ScriptedServer;
/** Responses that precede the usual ones. */
let troubles: ScriptedResponse[];

function respond(request: SeenRequest): ScriptedResponse {
  const { path, headers, query, body } = request;
  if (troubles.length > 0) return troubles.shift()!;
  if (path === '/photos/signer') return { body: signerOf(request)! };
  if (path === '/container' && headers.authorization === 'pod') return { body: issued('container') };
  if (path === '/latest/api/token') return { body: 'v2' };
  if (headers['x-aws-ec2-metadata-token'] === 'v2') return { body: path.endsWith('/') ? 'role' : issued('instance') };
  if (headers['x-amz-sso_bearer_token'] === 'login') {
    const keys = { accessKeyId: `sso-${query.get('role_name')}`, secretAccessKey: 's', sessionToken: 't' };
    return { body: JSON.stringify({ roleCredentials: { ...keys, expiration: Date.parse(expiry) } }) };
  }
  const form = Object.fromEntries(new URLSearchParams(String(body)));
  if (form.RoleArn !== 'arn:a:b') return refusal(403, 'AccessDenied');
  const id = `role-${signerOf(request) ?? `${form.WebIdentityToken}-${form.RoleSessionName}`}`;
  return {
    body: `<${form.Action}Response><${form.Action}Result><Credentials><AccessKeyId>${id}</AccessKeyId>
      <SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken><Expiration>${expiry}</Expiration>
      </Credentials></${form.Action}Result></${form.Action}Response>`,
  };
}

beforeEach(async () => {
  troubles = [];
  home = await mkdtemp(join(tmpdir(), 'cairn-aws-'));
  server = await startScriptedServer(respond);
});

afterEach(async () => {
  vi.unstubAllEnvs();
  await server.close();
  await rm(home, { recursive: true });
});

/** Writes the files, and returns the environment. */
async function prepare({ variables, files }: Setup): Promise<Texts> {
  const expand = (text: string) => text.replaceAll('$HOME', home).replaceAll('$URL', server.url);
  for (const [name, text] of Object.entries(files ?? {})) {
    await mkdir(dirname(join(home, name)), { recursive: true });
    await writeFile(join(home, name), expand(text));
  }
  const all = {
    HOME: '$HOME',
    AWS_CONFIG_FILE: '$HOME/config',
    AWS_SHARED_CREDENTIALS_FILE: '$HOME/credentials',
    AWS_ENDPOINT_URL: '$URL',
    AWS_EC2_METADATA_SERVICE_ENDPOINT: '$URL',
    // A request that is wrongly addressed to Amazon ends here too.
    https_proxy: '$URL',
    no_proxy: 'none',
    ...variables,
  };
  return Object.fromEntries(Object.entries(all).map(([name, text]) => [name, expand(text)]));
}

/** Returns a function that resolves with the access key ID that the bucket sees. */
async function open(setup: Setup, clock = systemClock) {
  for (const [name, text] of Object.entries(await prepare(setup))) vi.stubEnv(name, text);
  const deps = { ...objectStoreEnvironment, variables: process.env, clock, random: systemRandom };
  const store = await openObjectStore(`s3://photos?endpoint=${server.url}`, deps);
  onTestFinished(() => store.close());
  return async () => Buffer.from((await store.get('signer'))!).toString();
}

it.each<Setup & { name: string; want: string }>([
  {
    name: 'the environment, before all others',
    variables: { AWS_ACCESS_KEY_ID: 'env', AWS_SECRET_ACCESS_KEY: 's', AWS_PROFILE: 'work', ...identity },
    files: { credentials: `[work]\n${keysOf('file')}` },
    want: 'env',
  },
  {
    name: 'a web identity, before the profile',
    variables: identity,
    files: { token: 'web\n', credentials: `[default]\n${keysOf('file')}` },
    want: 'role-web-cairn',
  },
  {
    name: 'the profile, in any case',
    variables: { AWS_ACCESS_KEY_ID: 'half' },
    files: { credentials: `[default]\n${keysOf('file').toUpperCase()}` },
    want: 'FILE',
  },
  {
    name: 'a role with a source profile',
    files: {
      config: `[default]\nrole_arn = arn:a:b\nsource_profile = base\n${keysOf('own')}`,
      credentials: `[base]\n${keysOf('base')}`,
    },
    want: 'role-base',
  },
  {
    name: 'a credential process',
    files: { config: '[default]\ncredential_process = cat "$HOME/keys"', keys: issued('process') },
    want: 'process',
  },
  {
    name: 'SSO',
    files: {
      config: `[default]\nsso_session = work\nsso_account_id = 1\nsso_role_name = admin\n[sso-session work]\nsso_region = here\nsso_start_url = $URL`,
      [`.aws/sso/cache/${createHash('sha1').update('work').digest('hex')}.json`]: JSON.stringify({
        accessToken: 'login',
        expiresAt: expiry,
      }),
    },
    want: 'sso-admin',
  },
  {
    name: 'the role of a container',
    variables: {
      AWS_CONTAINER_CREDENTIALS_FULL_URI: '$URL/container',
      AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: '$HOME/token',
    },
    files: { token: 'pod' },
    want: 'container',
  },
  { name: 'the role of an instance', variables: { AWS_EC2_METADATA_DISABLED: 'false' }, want: 'instance' },
])('the installed command signs with $name', async ({ want, ...setup }) => {
  const options = { env: await prepare(setup), asInstalled: true, ownProcess: true };
  const { stderr } = await runCairn(['backup', 's3://photos', '--list'], options);
  expect(stderr).toMatch(/^cairn: .*AccessDenied.*\n$/);
  expect(signerOf(server.requests.find(({ path }) => path.startsWith('/photos'))!)).toBe(want);
});

it.each<Setup & { name: string }>([
  { name: 'no source, with instance metadata disabled as in all tests' },
  { name: 'a role without a source', files: { config: `[default]\nrole_arn = arn:a:b\n${keysOf('own')}` } },
  {
    name: 'a failing credential process, although the instance has a role',
    variables: { AWS_EC2_METADATA_DISABLED: 'false' },
    files: { config: '[default]\ncredential_process = echo very-secret >&2 && false' },
  },
  {
    name: 'a web identity for a private store without an STS endpoint',
    variables: { ...identity, AWS_ENDPOINT_URL: '' },
    files: { token: 'very-secret' },
  },
])('refuses $name', async (setup) => {
  const error = await open(setup).catch((error) => error);
  expect(error.code).toBe('invalid_argument');
  expect(inspect(error)).not.toContain('very-secret');
  expect(server.requests).toEqual([]);
});

it('rereads a rotated file after any 403', async () => {
  const signer = await open({ files: { credentials: `[default]\n${keysOf('old')}` } });
  expect(await signer()).toBe('old');
  await writeFile(join(home, 'credentials'), `\ufeff[default]\n${keysOf('new')}`, 'utf16le');
  troubles.push(refusal(403, 'AccessDenied'));
  expect(await signer()).toBe('new');
});

it('renews expired credentials with the current token', async () => {
  let now = systemClock.now();
  const signer = await open({ variables: identity, files: { token: 'old' } }, { ...systemClock, now: () => now });
  await writeFile(join(home, 'token'), 'new');
  expect(await signer()).toBe('role-old-cairn');
  now = Date.parse(expiry);
  troubles.push(refusal(403, 'AccessDenied'));
  expect(await signer()).toBe('role-new-cairn');
});

it('calls STS with retries and the CA bundle', async () => {
  const sts = await startScriptedServer(respond, authority.serverOptions);
  onTestFinished(sts.close);
  troubles.push(refusal(400, 'IDPCommunicationError'));
  const variables = { ...identity, AWS_ENDPOINT_URL_STS: sts.url, AWS_CA_BUNDLE: authority.ca };
  const signer = await open({ variables, files: { token: 'web' } });
  expect(server.requests).toEqual([]);
  expect(await signer()).toBe('role-web-cairn');
});

it('reports a refusal by STS without the token', async () => {
  troubles.push(refusal(403, 'AccessDenied'));
  const error = await open({ variables: identity, files: { token: 'very-secret' } }).catch((error) => error);
  expect(error).toMatchObject({ code: 'storage', message: expect.stringContaining('AccessDenied') });
  expect(inspect(error, { depth: 10, showHidden: true })).not.toContain('very-secret');
});
