// Chooses the source of credentials: environment variables, a web identity, the profile, then the container's or the
// instance's role. The AWS SDK fetches them. Its default chain alone would prefer a profile to the environment, and would
// continue with the machine's role, which is another identity, when a configured source fails.

import { fromIni } from '@aws-sdk/credential-provider-ini';
import { defaultProvider } from '@aws-sdk/credential-provider-node';
import { fromWebToken } from '@aws-sdk/credential-provider-web-identity';
import { unlessCanceled } from '../../../base/async/interruptible.js';
import { CairnError } from '../../../base/errors.js';
import { bucketLimits } from '../../../base/limits/bucket.js';
import type { AccessKeys } from './access-keys.js';
import { FailedAttempt } from './attempts.js';
import {
  configuredEndpoint,
  type LoadedSettings,
  readAwsSettings,
  type Surroundings,
  settingOf,
} from './aws-settings.js';
import { type BucketAddress, parseEndpoint } from './bucket-address.js';
import { type SdkRequestDeps, sdkRequestHandler } from './sdk-request-handler.js';

/** Timeout of one credential lookup. */
const objectKeysLookupMillisecondsMax = 30_000;
/** Timeout in milliseconds, and retries, of a request to the metadata service of a container or an instance. */
const objectRoleLookup = { timeout: 2000, maxRetries: 1 } as const;

type FindKeysDeps = SdkRequestDeps & Surroundings;

/** A profile with one of these settings is a source of credentials. */
const profileSources = [
  'aws_access_key_id',
  'role_arn',
  'credential_process',
  'sso_session',
  'sso_start_url',
  'login_session',
];

const silentLogger = { debug() {}, info() {}, warn() {}, error() {} };

/**
 * Rereads all files, since credentials in them may have been rotated. Fails with `unavailable` if their issuer does not
 * respond, with `storage` if it refuses, and otherwise with `invalid_argument`.
 */
export async function findKeys(address: BucketAddress, deps: FindKeysDeps): Promise<AccessKeys> {
  const settings = await readAwsSettings(deps);
  const { AWS_ACCESS_KEY_ID: id, AWS_SECRET_ACCESS_KEY: secret, AWS_SESSION_TOKEN: token } = settings.variables;
  if (id !== undefined && secret !== undefined)
    return { accessKeyId: id, secretAccessKey: secret, sessionToken: token };
  const late = new AbortController();
  const { name, provider, advice = '' } = await chooseSource(address, settings, deps, late.signal);
  const stopTimer = deps.clock.after(objectKeysLookupMillisecondsMax, () => late.abort());
  try {
    const { accessKeyId, secretAccessKey, sessionToken, expiration } = await unlessCanceled(provider(), late.signal);
    return { accessKeyId, secretAccessKey, sessionToken, expiresAt: expiration?.getTime() };
  } catch (thrown) {
    const error = late.signal.aborted ? new FailedAttempt('timed out') : (thrown as Error);
    const code =
      error instanceof FailedAttempt ? 'unavailable' : error instanceof CairnError ? error.code : 'invalid_argument';
    // No `cause`: the SDK's errors carry the responses.
    throw new CairnError(
      code,
      `no credentials for the bucket ${address.bucket} from ${name}: ${withoutSecrets(error)}${advice}`,
      { publicMessage: 'the server has no credentials for its bucket' },
    );
  } finally {
    stopTimer();
  }
}

async function chooseSource(address: BucketAddress, settings: LoadedSettings, deps: FindKeysDeps, signal: AbortSignal) {
  const { profile, source } = settings;
  const requestHandler = sdkRequestHandler(deps, signal);
  const clientConfig = { requestHandler, maxAttempts: 1 };
  const options = {
    ...source,
    clientConfig,
    parentClientConfig: { region: address.region, requestHandler },
    logger: silentLogger,
  };
  const tokenFile = settingOf(settings, 'web_identity_token_file');
  if (tokenFile !== undefined) {
    const { endpoint, ...identity } = await readWebIdentity(tokenFile, address, settings, deps);
    const provider = fromWebToken({
      ...options,
      ...identity,
      clientConfig: { ...clientConfig, ...(endpoint && { endpoint }) },
    });
    return { name: `the role ${identity.roleArn}`, provider };
  }
  const name = `the profile ${JSON.stringify(source.profile)}`;
  if (
    profile.role_arn !== undefined &&
    (profile.source_profile === undefined) === (profile.credential_source === undefined)
  ) {
    // The SDK would ignore the role, and use the profile's own keys.
    throw new CairnError('invalid_argument', `role_arn in ${name} needs either source_profile or credential_source`);
  }
  if (profileSources.some((key) => key in profile)) return { name, provider: fromIni(options) };
  return {
    name: 'a container or instance role',
    provider: defaultProvider({ ...options, ...objectRoleLookup }),
    advice: `. Attach a role, set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or add credentials to ${name}`,
  };
}

async function readWebIdentity(
  tokenFile: string,
  { isAmazon }: BucketAddress,
  settings: LoadedSettings,
  { readTextFile }: Surroundings,
) {
  const roleArn = settingOf(settings, 'role_arn');
  if (roleArn === undefined) throw new CairnError('invalid_argument', 'AWS_WEB_IDENTITY_TOKEN_FILE needs AWS_ROLE_ARN');
  const webIdentityToken = (await readTextFile(tokenFile))?.trim();
  if (!webIdentityToken) throw new CairnError('invalid_argument', `there is no token in ${tokenFile}`);
  const endpoint = configuredEndpoint(settings, 'sts');
  // The token for a private object store must not be sent to Amazon.
  if (endpoint === undefined && !isAmazon) {
    throw new CairnError(
      'invalid_argument',
      'set AWS_ENDPOINT_URL_STS to the STS endpoint that issues credentials for web identities',
    );
  }
  const roleSessionName = settingOf(settings, 'role_session_name') ?? 'cairn';
  return { endpoint: endpoint && parseEndpoint(endpoint).href, roleArn, roleSessionName, webIdentityToken };
}

/** Replaces the messages that quote a command line, its output, or a response. */
function withoutSecrets({ message }: Error): string {
  if (message.includes('Command failed')) return 'its credential_process failed';
  if (/Deserialization error|JSON/.test(message)) return 'the response is malformed';
  return message.split('\n')[0]!.slice(0, bucketLimits.objectMessageCharactersMax);
}
