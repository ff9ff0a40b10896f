// Tests an application's code against a real server. Each test gets an empty store.

import { type CairnClient, connect } from 'cairn';
import { startServer } from 'cairn/server';
import { beforeEach, expect, test } from 'vitest';

let client: CairnClient;

beforeEach(async () => {
  const server = await startServer();
  client = connect(server.url);
  return async () => {
    client.close();
    await server.close();
  };
});

test('equal content is stored once', async () => {
  expect(await client.put('hello')).toMatchObject({ existed: false });
  expect(await client.put('hello')).toMatchObject({ existed: true });
});

test('a range is read', async () => {
  const { digest } = await client.put('hello');
  const range = await client.bytes(digest, { start: 1, length: 3 });
  expect(new TextDecoder().decode(range)).toBe('ell');
});
