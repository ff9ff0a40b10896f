// Batches whose caller pauses for longer than the client's timeout. The server must respond within that timeout, in real time.

import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { FileClient } from '../../../src/client/files/file-client.js';
import { serve } from '../../support/servers/served.js';
import { seededRandom } from '../../support/simulation/random.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

async function clientWith(timeoutMilliseconds: number): Promise<FileClient> {
  const { server, url } = await serve(new MemoryStore());
  const client = new FileClient({ addresses: [url], timeoutMilliseconds });
  onTestFinished(() => {
    client.close();
    return server.close();
  });
  return client;
}

it('an upload may stall in its source for longer than the idle timeout', async () => {
  async function* slow() {
    yield Buffer.from('one ');
    await sleep(3500);
    yield Buffer.from('two');
  }
  const files = await clientWith(3000);
  const [result] = await files.uploadBatch([{ name: 'slow', content: slow() }]);
  expect(result).toMatchObject({ stored: { file_size: 7 } });
});

it('a download may be read slowly', async () => {
  const files = await clientWith(2000);
  const large = seededRandom(1).bytes(8_000_000);
  const ids = [(await files.upload('a', large)).file_id, (await files.upload('b', large)).file_id];
  let length = 0;
  for await (const { content } of files.downloadBatch(ids)) {
    await sleep(2500);
    for await (const piece of content!) length += piece.length;
  }
  expect(length).toBe(2 * large.length);
});
