import { expect, it } from 'vitest';
import { configuredEndpoint, readAwsSettings } from '../../../../src/lib/object-store/s3/aws-settings.js';

const files: Readonly<Record<string, string>> = {
  '/home/.aws/config': `
# region = nowhere
[default]
region=here
s3 =
  region = nested
[profile empty]
[profile lost]
services = none
[profile private]
services = mine
endpoint_url = http://any
[services mine]
s3 =
  endpoint_url = http://store
[profile  work]
Region = there
aws_access_key_id = from config
`,
  '/home/.aws/credentials':
    '[default]\r\naws_secret_access_key = a=b#c \r\n[work]\naws_access_key_id = from credentials\n',
  '/other': '[default]\nregion = elsewhere\n',
};

const read = (variables: Readonly<Record<string, string>>) =>
  readAwsSettings({ variables, homeDirectory: '/home', readTextFile: async (path) => files[path] });
const profile = async (variables: Readonly<Record<string, string>>) => (await read(variables)).profile;

it('reads the profile that the environment names, from both files', async () => {
  expect(await profile({})).toEqual({ region: 'here', 's3.region': 'nested', aws_secret_access_key: 'a=b#c' });
  expect(await profile({ AWS_PROFILE: 'work' })).toEqual({ region: 'there', aws_access_key_id: 'from credentials' });
  expect(await profile({ AWS_PROFILE: '', AWS_CONFIG_FILE: '/other' })).toMatchObject({ region: 'elsewhere' });
  expect(await profile({ AWS_CONFIG_FILE: '/none', AWS_SHARED_CREDENTIALS_FILE: '/none' })).toEqual({});
  expect(await profile({ AWS_PROFILE: 'empty' })).toEqual({});
});

it('refuses a profile that does not exist', async () => {
  await expect(profile({ AWS_PROFILE: 'wrok' })).rejects.toMatchObject({ code: 'invalid_argument' });
});

it('takes an endpoint from the environment, then the services section, then the profile', async () => {
  const endpoint = async (service: 's3' | 'sts', variables = {}) =>
    configuredEndpoint(await read({ AWS_PROFILE: 'private', ...variables }), service);
  expect(await endpoint('s3', { AWS_ENDPOINT_URL: 'http://given' })).toBe('http://given');
  expect(await endpoint('s3')).toBe('http://store');
  expect(await endpoint('sts')).toBe('http://any');
  expect(await endpoint('s3', { AWS_IGNORE_CONFIGURED_ENDPOINT_URLS: 'TRUE' })).toBeUndefined();
  await expect(read({ AWS_PROFILE: 'lost' })).rejects.toMatchObject({ code: 'invalid_argument' });
});
