// TierService grants a caller nothing that the gateways would not.

import { expect, it } from 'vitest';
import { type Digest, toDigest } from '../../../src/base/digest.js';
import { encodeCacheKey, recordKeyOf, timeOf } from '../../../src/names/cache-key/cache-key.js';
import { sha256Digest } from '../../../src/names/cache-key/sha256-store.js';
import { encodeAlias } from '../../../src/names/cache-key/target.js';
import { directoryWithAccounts, startTestServer } from '../../support/servers/tiers.js';

async function setUp() {
  const accounts = await directoryWithAccounts();
  const server = await startTestServer({ data: accounts.data, gateways: ['http'] });
  const { digest } = await server.client(accounts.writer).put('value');
  return { ...accounts, as: server.tierClient, digest, admin: await server.client(accounts.root).accounts() };
}

function keyRecord(blob: Digest | undefined, namespace = 'http/team') {
  const name = { namespace, key: 'key' };
  return { key: recordKeyOf(name), bytes: encodeCacheKey({ ...name, blob, details: {}, writtenAt: 2 ** 50 }) };
}

it('verifies an alias before it stores it', async () => {
  const { as, writer, digest } = await setUp();
  const aliasOf = (text: string) => ({ key: sha256Digest(Buffer.from(text)).hash, bytes: encodeAlias(digest) });
  await expect(as(writer).writeKeys([aliasOf('other')])).rejects.toMatchObject({ code: 'digest_mismatch' });
  await as(writer).writeKeys([aliasOf('value')]);
  const found = await as(writer).readKeys([aliasOf('other').key, aliasOf('value').key]);
  expect(found.records.map(({ value }) => value)).toEqual([undefined, encodeAlias(digest)]);
});

it('stamps a key with its own time, and refuses one that no gateway could have written', async () => {
  const { as, writer, digest } = await setUp();
  const [stored] = await as(writer).writeKeys([keyRecord(digest)]);
  expect(timeOf(stored!.value!)).toBeLessThan(2 ** 50);
  for (const [record, code] of [
    [keyRecord(toDigest(digest.hash, 99)), 'not_found'],
    [keyRecord(digest, 'bazel/main'), 'failed_precondition'],
    [{ ...keyRecord(digest), key: digest.hash }, 'invalid_argument'],
  ] as const) {
    await expect(as(writer).writeKeys([record])).rejects.toMatchObject({ code });
  }
});

it('needs the permission to write for a key, and to delete for a deletion', async () => {
  const { as, reader, admin, digest } = await setUp();
  const { token } = await admin.createToken({ account: 'ci', operations: ['read', 'write'] });
  await expect(as(reader).writeKeys([keyRecord(digest)])).rejects.toMatchObject({ code: 'permission_denied' });
  await expect(as(token).writeKeys([keyRecord(undefined)])).rejects.toMatchObject({ code: 'permission_denied' });
});

it('reports the permissions and the expiry of a token', async () => {
  const { as, reader, admin } = await setUp();
  const { token, expiresAt } = await admin.createToken({ account: 'ci', operations: ['read'], seconds: 60 });
  const caller = await as(reader).caller(`Bearer ${token}`);
  expect(caller).toMatchObject({ account: 'ci', operations: ['read'], expiresAt: expect.closeTo(expiresAt!, -4) });
  expect(await as(reader).caller('Bearer wrong')).toMatchObject({ code: 'unauthenticated' });
});
