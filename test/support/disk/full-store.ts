// Builds a small data directory with every kind of data: blobs in the log and in their own files, deleted blobs,
// versioned files, an unfinished upload and a named tree.

import { parseHash } from '../../../src/base/digest.js';
import { connect } from '../../../src/client/client.js';
import { FileClient } from '../../../src/client/files/file-client.js';
import { serverConfig } from '../../../src/server/config/config.js';
import { startServer } from '../../../src/server/server.js';
import { uploadTree } from '../content/upload-tree.js';
import { serverDefaults } from '../servers/server-defaults.js';
import { seededRandom } from '../simulation/random.js';

const listen = [{ protocol: 'all' as const, host: '127.0.0.1', port: 0 }];

export const film: Uint8Array = seededRandom(8).bytes(80_000);
export const letter: Uint8Array = seededRandom(9).bytes(1500);

/** Runs a silent server over a data directory while `work` runs, and stops it cleanly. */
export async function serveDirectory<T>(data: string, work: (url: string) => Promise<T>): Promise<T> {
  const server = await startServer(
    serverConfig({ ...serverDefaults, listen, data, logLevel: 'silent', drainMilliseconds: 0 }),
  );
  try {
    return await work(server.listeners[0]!.url);
  } finally {
    await server.close();
  }
}

/** Returns the id of the file "film", whose second version lacks the first 100 bytes. */
export async function fillStore(data: string): Promise<string> {
  const filmId = await serveDirectory(data, async (url) => {
    const client = connect(url);
    const files = new FileClient({ addresses: [url], retryCount: 0 });
    try {
      await client.put(letter);
      await client.put(film.subarray(1));
      const { digest } = await client.put(Buffer.from('to be deleted'));
      await client.delete([digest.hash]);
      await files.upload('film', film);
      const { file_id: fileId } = await files.upload('film', film.subarray(100));
      const session = await files.createUploadSession('later', 5000);
      await session.uploadChunk(letter);
      const tree = parseHash(await uploadTree(client, { 'a/b': 'hello', c: letter }));
      await (await client.namedTrees()).set('docs', tree);
      return fileId;
    } finally {
      files.close();
      client.close();
    }
  });
  // LevelDB converts its logs to tables on reopen.
  await serveDirectory(data, async (url) => {
    const files = new FileClient({ addresses: [url], retryCount: 0 });
    await files.upload('memo', letter.subarray(2));
    files.close();
  });
  return filmId;
}
