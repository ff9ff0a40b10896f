import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/client/client.js';
import { FileClient } from '../../../src/client/files/file-client.js';
import { spliced } from '../../support/content/edits.js';
import { serve, WatchedStore } from '../../support/servers/served.js';
import { directoryWithAccounts, startTestServer, testDirectory } from '../../support/servers/tiers.js';
import { seededRandom } from '../../support/simulation/random.js';

it('moves only the chunks of an edit, in both directions', async () => {
  const { server, url } = await serve(new WatchedStore());
  onTestFinished(() => server.close());
  const client = connect(url);
  onTestFinished(() => client.close());
  const original = Buffer.from(seededRandom(1).bytes(3_000_000));
  const edited = spliced(original, 1_000_000, 'edited');
  const local = join(await testDirectory(), 'local');
  await writeFile(local, original);

  const { digest } = await client.put(edited, { like: (await client.put(original)).digest });
  expect(await buffer(client.get(digest, { like: local }))).toEqual(edited);
  const { sentBytes, receivedBytes } = client.traffic();
  expect(sentBytes + receivedBytes - original.length).toBeLessThan(200_000);
});

it('makes a file from a stored blob only for a caller that may read blobs', async () => {
  const { data, root } = await directoryWithAccounts();
  const server = await startTestServer({ data });
  const content = seededRandom(1).bytes(1_100_000);
  await server.client(root).put(content);
  const writeOnly = await (await server.client(root).accounts()).createToken({ account: 'ci', operations: ['write'] });
  const sentBy = async (token: string, name: string) => {
    const files = new FileClient({ addresses: [server.url], token });
    onTestFinished(() => files.close());
    await files.upload(name, content);
    return files.traffic().sentBytes;
  };
  expect(await sentBy(writeOnly.token, 'sent')).toBeGreaterThan(content.length);
  expect(await sentBy(root, 'copied')).toBeLessThan(10_000);
});
