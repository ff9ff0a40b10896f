// Deleting blobs that files and named trees reference, over HTTP and with the client.

import { afterAll, beforeAll, expect, it } from 'vitest';
import { formatHash, hashHex, parseHash } from '../../src/base/digest.js';
import { type CairnClient, connect } from '../../src/client/client.js';
import { FileClient } from '../../src/client/files/file-client.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { uploadTree } from '../support/content/upload-tree.js';
import { type Served, serve, WatchedStore } from '../support/servers/served.js';

let served: Served;
let client: CairnClient;
let files: FileClient;
const hashOf = (content: string) => digestBlob(Buffer.from(content)).hash;
const remove = (content: string, query = '') =>
  fetch(`${served.url}/blobs/${hashHex(hashOf(content))}${query}`, { method: 'DELETE' });

beforeAll(async () => {
  served = await serve(new WatchedStore());
  client = connect(served.url);
  files = new FileClient({ addresses: [served.url] });
  await files.upload('film', Buffer.from('chunk'));
  await (await client.namedTrees()).set(
    'album',
    parseHash(await uploadTree(client, { photo: 'photo', other: 'other' })),
  );
});

afterAll(async () => {
  files.close();
  client.close();
  await served.server.close();
});

it('is a conflict over HTTP that names the referrer, unless it is forced', async () => {
  const refused = await remove('chunk');
  expect([refused.status, await refused.json()]).toEqual([
    409,
    { code: 'failed_precondition', message: expect.stringContaining('referenced by version 1 of the file "film"') },
  ]);
  expect((await remove('photo', '?force=false')).status).toBe(409);
  expect((await remove('photo', '?force=yes')).status).toBe(400);
  expect((await remove('photo', '?force=true')).status).toBe(204);
  expect((await remove('photo')).status).toBe(404);
});

it('deletes none of the blobs of an RPC unless it is forced', async () => {
  const loose = (await client.put(Buffer.from('loose'))).digest.hash;
  const both = [loose, hashOf('other')];
  await expect(client.delete(both)).rejects.toMatchObject({
    code: 'failed_precondition',
    message: expect.stringContaining(`${formatHash(hashOf('other'))} is referenced by "other" of the tree "album@1"`),
  });
  expect(await client.delete(both, { force: true })).toEqual([true, true]);
});
