import { expect, it } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { systemRandom } from '../../../src/base/random.js';
import { openObjectStore } from '../../../src/lib/object-store/open-object-store.js';
import { startScriptedServer } from '../../support/servers/scripted-server.js';

it('opens the store that the URL and the environment specify, and requires credentials', async () => {
  const server = await startScriptedServer(() => ({ body: 'hello' }));
  const around = { homeDirectory: '/', readTextFile: async () => undefined, clock: systemClock, random: systemRandom };
  const open = (variables: Readonly<Record<string, string>>) =>
    openObjectStore('s3://photos/mine', { ...around, variables });
  const variables = { AWS_ENDPOINT_URL: server.url, AWS_REGION: 'here' };
  await expect(open(variables)).rejects.toMatchObject({ code: 'invalid_argument' });
  const keys = { AWS_ACCESS_KEY_ID: 'A', AWS_SECRET_ACCESS_KEY: 'a', AWS_SESSION_TOKEN: 't' };
  const store = await open({ ...variables, ...keys });
  expect(Buffer.from((await store.get('a'))!).toString()).toBe('hello');
  const [{ path, headers }] = server.requests as [(typeof server.requests)[0]];
  expect(path).toBe('/photos/mine/a');
  expect(headers).toMatchObject({
    authorization: expect.stringMatching(/^AWS4-HMAC-SHA256 Credential=A\/\d{8}\/here\/s3\/aws4_request,/),
    'x-amz-security-token': 't',
  });
  await store.close();
  await server.close();
});
