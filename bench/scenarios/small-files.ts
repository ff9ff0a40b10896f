// Small files by name over the file API: many in one form, and each in a form of its own from 64 clients at once. The yardstick is
// one synced file for each.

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
const formsAtOnce = 4;

export async function smallFiles(directory: string, fileCount: number): Promise<Scenario> {
  const cairn = await openCairn(join(directory, 'served'), defaultThreads);
  const plain = join(directory, 'files');
  await mkdir(plain);

  // New files for every run, with requests that are made before it.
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
      perSecond: 10_000,
      async prepare() {
        await prepare();
        requests = Array.from({ length: Math.ceil(fileCount / filesPerRequest) }, (_, i) => {
          return formRequest(cairn.url, path, files.slice(i * filesPerRequest, (i + 1) * filesPerRequest));
        });
      },
      async run() {
        const client = await openConnections(cairn.url, width);
        await concurrently(width, requests.length, async (index) => {
          const answer = await client.send(requests[index]!);
          if (answer.includes('"failed":') && !answer.includes('"failed":0,')) throw new Error(`not stored: ${answer}`);
        }).finally(client.close);
        return fileCount;
      },
    };
  };

  return {
    title: `Small files by name: ${fileBytes} bytes each, durable`,
    about: `The client is this process, over HTTP/1.1; it makes its requests beforehand. The server runs as it does ${byDefault}. Each file has a name, a version and a list of its chunks when it is answered.`,
    unit: 'files',
    yardstickCount: 1,
    subjects: [
      {
        name: `one synced file each, with its directory, ${clients} at once`,
        prepare,
        async run() {
          await concurrently(clients, fileCount, (index) => writeSynced(plain, ...files[index]!));
          return fileCount;
        },
      },
      posting(
        `POST /files/batch, ${filesPerForm} files a form, ${formsAtOnce} forms at once`,
        '/api/v1/files/batch',
        filesPerForm,
        formsAtOnce,
      ),
      posting(`POST /files, one file a form, ${clients} connections`, '/api/v1/files', 1, clients),
    ],
    close: cairn.close,
  };
}
