import { expect, it } from 'vitest';
import { readAwsSettings } from '../../../../src/lib/object-store/s3/aws-settings.js';

const files: Readonly<Record<string, string>> = {
  '/home/.aws/config': `
# region = nowhere
[default]
region=here
s3 =
  region = nested
[profile  work]
Region = there
aws_access_key_id = from config
`,
  '/home/.aws/credentials':
    '[default]\r\naws_secret_access_key = a=b#c \r\n[work]\naws_access_key_id = from credentials\n',
  '/other': '[default]\nregion = elsewhere\n',
};

const profile = async (variables: Readonly<Record<string, string>>) => {
  const readTextFile = async (path: string) => files[path];
  return Object.fromEntries((await readAwsSettings({ variables, homeDirectory: '/home', readTextFile })).profile);
};

it('reads the profile that the environment names, from both files', async () => {
  expect(await profile({})).toEqual({ region: 'here', s3: '', aws_secret_access_key: 'a=b#c' });
  expect(await profile({ AWS_PROFILE: 'work' })).toEqual({ region: 'there', aws_access_key_id: 'from credentials' });
  expect(await profile({ AWS_PROFILE: '', AWS_CONFIG_FILE: '/other' })).toMatchObject({ region: 'elsewhere' });
  expect(await profile({ AWS_CONFIG_FILE: '/none', AWS_SHARED_CREDENTIALS_FILE: '/none' })).toEqual({});
});

it('refuses a profile that does not exist', async () => {
  await expect(profile({ AWS_PROFILE: 'wrok' })).rejects.toMatchObject({ code: 'invalid_argument' });
});
