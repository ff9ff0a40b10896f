import { afterAll, describe, expect, it } from 'vitest';
import { type Clock, systemClock } from '../../../../src/base/clock.js';
import { errorCode } from '../../../../src/base/errors.js';
import { systemRandom } from '../../../../src/base/random.js';
import { bucketAddress } from '../../../../src/lib/object-store/s3/bucket-address.js';
import { findKeys } from '../../../../src/lib/object-store/s3/find-keys.js';
import { type Script, startScriptedServer } from '../../../support/scripted-server.js';

const hasty: Clock = { ...systemClock, after: (milliseconds, call) => systemClock.after(milliseconds / 100, call) };
const inProfile = '[default]\naws_access_key_id = P\naws_secret_access_key = p\n';

function find(variables: Readonly<Record<string, string>>, files: Readonly<Record<string, string>> = {}) {
  const address = bucketAddress('s3://photos?endpoint=http://store.invalid', {
    variables,
    profileName: '',
    profile: new Map(),
  });
  const readTextFile = async (path: string) => files[path];
  const deps = { variables, homeDirectory: '/home', readTextFile, clock: hasty, random: systemRandom };
  return findKeys(address, deps);
}

it('takes credentials from the environment, then from the profile', async () => {
  const files = { '/home/.aws/credentials': inProfile };
  const variables = { AWS_ACCESS_KEY_ID: 'E', AWS_SECRET_ACCESS_KEY: 'e', AWS_SESSION_TOKEN: 's' };
  expect(await find(variables, files)).toEqual({ accessKeyId: 'E', secretAccessKey: 'e', sessionToken: 's' });
  expect(await find({ AWS_ACCESS_KEY_ID: 'E' }, files)).toEqual({ accessKeyId: 'P', secretAccessKey: 'p' });
});

it('names the sources that it tried', async () => {
  const error = await find({}).catch((error) => error);
  expect(errorCode(error)).toBe('invalid_argument');
  expect(error.message).toContain('AWS_ACCESS_KEY_ID');
});

describe('for a web identity', () => {
  const closing: (() => Promise<void>)[] = [];
  afterAll(() => Promise.all(closing.map((close) => close())));

  const identity = { AWS_WEB_IDENTITY_TOKEN_FILE: '/token', AWS_ROLE_ARN: 'arn:a:b' };

  async function findAt(script: Script, token = 'a token\n') {
    const server = await startScriptedServer(script);
    closing.push(server.close);
    return { server, found: find({ ...identity, AWS_ENDPOINT_URL_STS: server.url }, { '/token': token }) };
  }

  it('requests credentials from STS, with retries', async () => {
    const { server, found } = await findAt((_, index) =>
      index === 0
        ? { status: 400, body: '<ErrorResponse><Error><Code>IDPCommunicationError</Code></Error></ErrorResponse>' }
        : {
            body: `<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>
              <AccessKeyId>W</AccessKeyId><SecretAccessKey>w</SecretAccessKey><SessionToken>t</SessionToken>
              <Expiration>2030-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleWithWebIdentityResult>
              </AssumeRoleWithWebIdentityResponse>`,
          },
    );
    const expiresAt = Date.UTC(2030, 0, 1);
    expect(await found).toEqual({ accessKeyId: 'W', secretAccessKey: 'w', sessionToken: 't', expiresAt });
    expect(Object.fromEntries(new URLSearchParams(server.requests[1]!.body.toString()))).toMatchObject({
      Action: 'AssumeRoleWithWebIdentity',
      RoleArn: 'arn:a:b',
      WebIdentityToken: 'a token',
    });
  });

  it('reports the STS error without the token', async () => {
    const { found } = await findAt(() => ({
      status: 403,
      body: '<ErrorResponse><Error><Code>AccessDenied</Code><Message>not you</Message></Error></ErrorResponse>',
    }));
    const error = await found.catch((error) => error);
    expect(errorCode(error)).toBe('storage');
    expect(error.message).toContain('AccessDenied: not you');
    expect(error.message).not.toContain('a token');
  });

  it('calls no endpoint that is not configured', async () => {
    expect(errorCode(await find(identity, { '/token': 'a' }).catch((error) => error))).toBe('invalid_argument');
  });
});
