// Background load: a client that continuously uploads and deletes files.

import { FileClient, type FileClientOptions } from '../../../src/client/files/file-client.js';
import { seededRandom } from '../simulation/random.js';

/** Returns a function that stops the load, and throws if any call failed. */
export function keepBusy(options: FileClientOptions): () => Promise<void> {
  const files = new FileClient(options);
  const random = seededRandom(2);
  let isOver = false;
  const working = (async () => {
    while (!isOver) {
      const { file_id } = await files.upload(`busy-${random.below(5)}`, random.bytes(300_000));
      if (random.chance(0.7)) await files.delete(file_id);
    }
  })().finally(() => files.close());
  working.catch(() => {});
  return async () => {
    isOver = true;
    await working;
  };
}
