// Deletes small files that were uploaded in batches, one request each. The baseline is one durable unlink per file.

import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { concurrently, type Scenario, type Subject } from '../harness.js';
import { formRequest, openConnections } from '../http1-client.js';
import { byDefault, defaultThreads, openCairn } from '../servers.js';
import { removeSynced, writeSynced } from '../synced-file.js';

const fileBytes = 4096;
const clients = 64;
const filesPerForm = 1000;

export async function fileDeletions(directory: string, fileCount: number): Promise<Scenario> {
  const cairn = await openCairn(join(directory, 'served'), defaultThreads);
  const plain = join(directory, 'files');

  /** Returns the file ids in upload order. */
  const storeFiles = async () => {
    const client = await openConnections(cairn.url, 1);
    const ids: string[] = [];
    while (ids.length < fileCount) {
      const length = Math.min(filesPerForm, fileCount - ids.length);
      const files = Array.from({ length }, (_, i) => [`file ${ids.length + i}`, randomBytes(fileBytes)] as const);
      const response = String(await client.send(formRequest(cairn.url, '/api/v1/files/batch', files)));
      if (!response.includes('"failed":0,')) throw new Error(`not stored: ${response}`);
      ids.push(...Array.from(response.matchAll(/"file_id":"(\w+)"/g), ([, id]) => id!));
    }
    client.close();
    return ids;
  };
  const deleting = (order: string, arrange: (ids: string[]) => string[]): Subject => {
    let ids: string[] = [];
    return {
      name: `DELETE /files/{id}, ${order}, ${clients} connections`,
      server: cairn,
      async prepare() {
        ids = arrange(await storeFiles());
      },
      async run() {
        const client = await openConnections(cairn.url, clients);
        const rest = `HTTP/1.1\r\nHost: ${new URL(cairn.url).host}\r\n\r\n`;
        await concurrently(clients, ids.length, async (index) => {
          await client.send(Buffer.from(`DELETE /api/v1/files/${ids[index]} ${rest}`));
        }).finally(client.close);
        return ids.length;
      },
    };
  };

  let names: string[] = [];
  return {
    title: 'Small files by name: deleted, durably',
    about: `The client is this process, over HTTP/1.1. The server runs as it does ${byDefault}, and garbage-collects the files' blobs during and after the run.`,
    unit: 'files',
    baselineCount: 1,
    subjects: [
      {
        name: `one removed file each, with its directory synced, ${clients} in flight`,
        async prepare() {
          names = Array.from({ length: fileCount }, () => randomBytes(16).toString('hex'));
          await concurrently(clients, fileCount, (index) => writeSynced(plain, names[index]!, randomBytes(fileBytes)));
        },
        async run() {
          await concurrently(clients, fileCount, (index) => removeSynced(plain, names[index]!));
          return fileCount;
        },
      },
      deleting('in upload order', (ids) => ids),
      // Id suffixes are random, so this shuffles.
      deleting('in random order', (ids) => ids.toSorted((a, b) => a.slice(-8).localeCompare(b.slice(-8)))),
    ],
    close: cairn.close,
  };
}
