// Small files through the file API: many per form, and one per form from 64 concurrent clients. The baseline writes and
// syncs one file each.

import { randomBytes } from 'node:crypto';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { concurrently, type Scenario, type Subject } from '../harness.js';
import { formRequest, openConnections } from '../http1-client.js';
import { byDefault, defaultThreads, openCairn } from '../servers.js';
import { writeSynced } from '../synced-file.js';

const fileBytes = 4096;
const clients = 64;
const filesPerForm = 1000;
const formsInFlight = 4;

export async function smallFiles(directory: string, fileCount: number): Promise<Scenario> {
  const cairn = await openCairn(join(directory, 'served'), defaultThreads);
  const plain = join(directory, 'files');
  await mkdir(plain);

  // Each run gets new files, and its requests are encoded in advance.
  let files: (readonly [string, Uint8Array])[] = [];
  const prepare = async () => {
    const bytes = randomBytes(fileBytes * fileCount);
    files = Array.from({ length: fileCount }, (_, i) => {
      return [randomBytes(16).toString('hex'), bytes.subarray(i * fileBytes, (i + 1) * fileBytes)];
    });
  };
  const posting = (name: string, path: string, filesPerRequest: number, width: number): Subject => {
    let requests: Buffer[] = [];
    return {
      name,
      server: cairn,
      async prepare() {
        await prepare();
        requests = Array.from({ length: Math.ceil(fileCount / filesPerRequest) }, (_, i) => {
          return formRequest(cairn.url, path, files.slice(i * filesPerRequest, (i + 1) * filesPerRequest));
        });
      },
      async run() {
        const client = await openConnections(cairn.url, width);
        await concurrently(width, requests.length, async (index) => {
          const response = await client.send(requests[index]!);
          if (response.includes('"failed":') && !response.includes('"failed":0,'))
            throw new Error(`not stored: ${response}`);
        }).finally(client.close);
        return fileCount;
      },
    };
  };

  return {
    title: `Small files by name: ${fileBytes} bytes each, durable`,
    about: `The client is this process, over HTTP/1.1; it encodes its requests in advance. The server runs as it does ${byDefault}. Each file has a name, a version and a chunk list by the time it is acknowledged.`,
    unit: 'files',
    baselineCount: 1,
    subjects: [
      {
        name: `one synced file each, with its directory, ${clients} in flight`,
        prepare,
        async run() {
          await concurrently(clients, fileCount, (index) => writeSynced(plain, ...files[index]!));
          return fileCount;
        },
      },
      posting(
        `POST /files/batch, ${filesPerForm} files a form, ${formsInFlight} forms in flight`,
        '/api/v1/files/batch',
        filesPerForm,
        formsInFlight,
      ),
      posting(`POST /files, one file a form, ${clients} connections`, '/api/v1/files', 1, clients),
    ],
    close: cairn.close,
  };
}
