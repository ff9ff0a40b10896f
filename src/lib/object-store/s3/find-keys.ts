// The credential chain: environment variables, then a web identity, then a profile. It never queries the instance or
// container metadata endpoints.

import { CairnError } from '../../../base/errors.js';
import type { AccessKeys } from './access-keys.js';
import type { AttemptDeps } from './attempts.js';
import { type AwsSettings, readAwsSettings, type Surroundings } from './aws-settings.js';
import { type BucketAddress, parseEndpoint } from './bucket-address.js';
import { assumeRole, type WebIdentity } from './web-identity.js';

/** Rereads all files, since credentials in them may have been rotated. */
export async function findKeys(address: BucketAddress, deps: AttemptDeps & Surroundings): Promise<AccessKeys> {
  const settings = await readAwsSettings(deps);
  const { variables, profile, profileName } = settings;
  const inEnvironment = accessKeys(
    variables.AWS_ACCESS_KEY_ID,
    variables.AWS_SECRET_ACCESS_KEY,
    variables.AWS_SESSION_TOKEN,
  );
  if (inEnvironment !== undefined) return inEnvironment;
  const tokenFile = variables.AWS_WEB_IDENTITY_TOKEN_FILE ?? profile.get('web_identity_token_file');
  if (tokenFile !== undefined) {
    return assumeRole(await readIdentity(tokenFile, deps, settings, address), deps);
  }
  const inProfile = accessKeys(
    profile.get('aws_access_key_id'),
    profile.get('aws_secret_access_key'),
    profile.get('aws_session_token'),
  );
  if (inProfile !== undefined) return inProfile;
  throw new CairnError(
    'invalid_argument',
    `no credentials for the bucket ${address.bucket}: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_WEB_IDENTITY_TOKEN_FILE and ` +
      `AWS_ROLE_ARN, or add keys to the profile ${JSON.stringify(profileName)}. Instance roles and other profile mechanisms are not supported`,
  );
}

async function readIdentity(
  tokenFile: string,
  { readTextFile }: Surroundings,
  { variables, profile }: AwsSettings,
  { region, isAmazon }: BucketAddress,
): Promise<WebIdentity> {
  const roleArn = variables.AWS_ROLE_ARN ?? profile.get('role_arn');
  if (roleArn === undefined) throw new CairnError('invalid_argument', 'AWS_WEB_IDENTITY_TOKEN_FILE needs AWS_ROLE_ARN');
  const token = (await readTextFile(tokenFile))?.trim();
  if (!token) throw new CairnError('invalid_argument', `there is no token in ${tokenFile}`);
  const endpoint =
    variables.AWS_ENDPOINT_URL_STS ??
    variables.AWS_ENDPOINT_URL ??
    profile.get('endpoint_url') ??
    (isAmazon ? `https://sts.${region}.amazonaws.com` : undefined);
  if (endpoint === undefined) {
    throw new CairnError(
      'invalid_argument',
      'set AWS_ENDPOINT_URL_STS to the STS endpoint that issues credentials for web identities',
    );
  }
  const sessionName = variables.AWS_ROLE_SESSION_NAME ?? profile.get('role_session_name') ?? 'cairn';
  return { origin: parseEndpoint(endpoint), roleArn, sessionName, token };
}

function accessKeys(accessKeyId?: string, secretAccessKey?: string, sessionToken?: string): AccessKeys | undefined {
  if (accessKeyId === undefined || secretAccessKey === undefined) return undefined;
  return { accessKeyId, secretAccessKey, sessionToken };
}
