// Uploads of a picked file that is saved again, with files that behave like those of each browser.

import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { mib } from '../../src/base/units.js';
import { connect, storeFiles, uploadToLink } from '../../src/client/browser.js';
import { startTeams, type Teams } from '../support/access/teams.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';

const directory = suiteDirectory('changed-files');
let teams: Teams;
let client: ReturnType<typeof connect>;
let count = 0;
beforeAll(async () => {
  teams = await startTeams(directory);
  client = connect(teams.url, { token: teams.root.token! });
});
afterAll(() => {
  client.close();
  return teams.close();
});

/** Keeps its size, and has the content `after` once it has been read `readsCount` times. Without `after`, reads then fail. */
function pickedFile(before: Buffer<ArrayBuffer>, after: Buffer<ArrayBuffer> | undefined, readsCount: number): File {
  vi.stubGlobal('navigator', { userAgent: after ? 'Gecko/20100101 Firefox/140.0' : 'AppleWebKit (KHTML, like Gecko)' });
  onTestFinished(() => void vi.unstubAllGlobals());
  let reads = 0;
  const current = () => {
    const bytes = reads++ < readsCount ? before : after;
    if (bytes === undefined) throw new DOMException('changed', 'NotReadableError');
    return new Blob([bytes]);
  };
  return Object.assign(new File([before], 'picked'), {
    slice: (start: number, end: number) => current().slice(start, end),
    stream: () => current().stream(),
  });
}

const calls: Record<string, (name: string, content: File) => Promise<unknown>> = {
  put: (_, content) => client.put(content),
  upload: async (name, content) => (await client.files()).upload(name, content),
  storeFiles: async (name, content) => storeFiles({ blobs: client, files: await client.files() }, [{ name, content }]),
  async uploadToLink(uploadFile, content) {
    return uploadToLink((await (await client.access()).createLink({ uploadFile, bytesMax: 4 * mib })).url, content);
  },
};

describe.each(Object.entries(calls))('%s', (_, call) => {
  it.each([
    { change: 'has grown from nothing', size: 0, after: Buffer.alloc(1), reads: 0 },
    ...[100, mib + 100].flatMap((size) => [
      { change: 'has grown', size, after: Buffer.alloc(size + 1), reads: 0 },
      { change: 'has shrunk', size, after: Buffer.alloc(size - 1), reads: 0 },
      { change: 'is overwritten meanwhile', size, after: Buffer.alloc(size, 1), reads: 1 },
      { change: 'the browser refuses', size, after: undefined, reads: 0 },
    ]),
  ])('stores nothing of a file of $size bytes that $change', async ({ size, after, reads }) => {
    const [name, files] = [`file-${++count}`, await client.files()];
    await expect(call(name, pickedFile(Buffer.alloc(size), after, reads))).rejects.toMatchObject({
      name: 'CairnError',
      code: 'failed_precondition',
    });
    expect([await files.find(name), await files.listUploadSessions()]).toEqual([undefined, []]);
  });

  it.each([0, mib + 100])('stores an unchanged file of %i bytes', async (size) => {
    const bytes = Buffer.alloc(size, 'cairn');
    await call(`file-${++count}`, pickedFile(bytes, bytes, 0));
  });
});
