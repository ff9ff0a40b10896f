// Resuming interrupted uploads, and sessions that must not be resumed.

import { createServer, request, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type Clock, systemClock } from '../../../src/base/clock.js';
import { errorCode } from '../../../src/base/errors.js';
import { clientLimits } from '../../../src/base/limits/client.js';
import { FileClient } from '../../../src/client/files/file-client.js';
import { type Served, serve } from '../../support/servers/served.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { seededRandom } from '../../support/simulation/random.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

const random = seededRandom(1);

let served: Served;
let files: FileClient;
beforeAll(async () => {
  served = await serve(new MemoryStore());
  files = new FileClient({ addresses: [served.url], retryCount: 0 });
});
afterAll(async () => {
  files.close();
  await served.server.close();
});

/** The offsets that the content was read from. */
let starts: number[];
beforeEach(() => {
  starts = [];
});

function put(name: string, content: Buffer, options?: Parameters<FileClient['uploadResumable']>[3], client = files) {
  const read = (start: number) => {
    starts.push(start);
    return [content.subarray(start)];
  };
  return client.uploadResumable(name, content.length, read, options);
}

async function interruptedUpload(name: string, content: Buffer, sent: number) {
  const session = await files.createUploadSession(name, content.length);
  await session.uploadChunk(content.subarray(0, sent));
  return session;
}

const isLeft = async (uploadId: string) =>
  (await files.listUploadSessions({ pageSize: 100 })).some((session) => session.uploadId === uploadId);

describe('an interrupted upload', () => {
  const content = Buffer.from(random.bytes(1_500_000));

  it('is resumed if it is a prefix of the same content', async () => {
    const earlier = await interruptedUpload('same', content, 1_200_000);
    const { file_id } = await put('same', content);
    // The content is hashed, then compared with the session, and then sent.
    expect(starts).toEqual([0, 0, 1_200_000]);
    expect((await files.download(file_id)).equals(content)).toBe(true);
    // The earlier sender may be alive, and can finish too.
    await earlier.uploadChunk(content.subarray(1_200_000));
    expect(await earlier.complete()).toMatchObject({ file_id });
  });

  it('is found beside more sessions than a page has', async ({ onTestFinished }) => {
    const all = await Promise.all(
      Array.from({ length: 101 }, (_, at) => files.createUploadSession(`crowd/${at}`, content.length)),
    );
    const last = all.sort((a, b) => (a.uploadId < b.uploadId ? -1 : 1)).pop()!;
    onTestFinished(async () => void (await Promise.all(all.map(({ uploadId }) => files.abortUploadSession(uploadId)))));
    await last.uploadChunk(content.subarray(0, 1000));
    await put(last.fileName, content);
    expect(starts).toContain(1000);
  });

  it.each([
    { name: 'the first byte', at: 0 },
    { name: 'the last byte that was sent', at: 1_199_999 },
  ])('is not resumed if $name differs', async ({ at }) => {
    const other = Buffer.from(content);
    other[at]! ^= 1;
    const { uploadId } = await interruptedUpload('other', other, 1_200_000);
    const { file_id } = await put('other', content);
    expect((await files.download(file_id)).equals(content)).toBe(true);
    expect(await isLeft(uploadId)).toBe(true);
  });

  it('does not override ifExists of a later upload', async () => {
    await files.upload('taken', Buffer.from('x'));
    await interruptedUpload('taken', content, 1_200_000);
    expect(await put('taken', content, { ifExists: 'fail' }).catch(errorCode)).toBe('already_exists');
    expect(await files.find('taken')).toMatchObject({ version: 1 });
  });
});

describe('behind a proxy', () => {
  let between: Server;
  let client: FileClient;
  /** Transforms a response. Returning undefined drops it. */
  let pass: (method: string, body: string) => string | undefined;
  /** The lengths of the uploaded parts, and the largest that the proxy accepts. */
  const lengths: number[] = [];
  let lengthMax = Number.POSITIVE_INFINITY;

  beforeAll(async () => {
    between = createServer((asked, response) => {
      const { method = '', url, headers } = asked;
      const length = Number(headers['content-length'] ?? 0);
      if (method === 'PUT') lengths.push(length);
      if (length > lengthMax) {
        asked.resume();
        response.writeHead(413).end();
        return;
      }
      const onward = request(new URL(url!, served.url), { method, headers }, async (upstream) => {
        const pieces: Buffer[] = [];
        for await (const piece of upstream) pieces.push(piece as Buffer);
        const body = pass(method, `${Buffer.concat(pieces)}`);
        if (body === undefined) response.destroy();
        else response.writeHead(upstream.statusCode!, { 'content-type': 'application/json' }).end(body);
      });
      asked.pipe(onward);
    }).listen(0, '127.0.0.1');
    await new Promise((resolve) => between.once('listening', resolve));
    const addresses = [`127.0.0.1:${(between.address() as AddressInfo).port}`];
    // This clock makes every part look fast.
    const clock: Clock = { ...systemClock, monotonic: () => 0 };
    client = new FileClient({ addresses, retryCount: 1, retryIntervalMilliseconds: 1, compression: 'never' }, clock);
  });
  afterAll(() => {
    client.close();
    between.close();
  });

  it('recognizes its own bytes after a lost response', async () => {
    const content = Buffer.from(random.bytes(50_000));
    let lost = 0;
    pass = (method, body) => (method === 'PUT' && lost++ === 0 ? undefined : body);
    const { file_id } = await put('lost', content, {}, client);
    expect([starts, lost]).toEqual([[0], 1]);
    expect((await files.download(file_id)).equals(content)).toBe(true);
  });

  it('falls back to small parts if large ones are rejected', async () => {
    const most = clientLimits.filePartBytes;
    [lengths.length, lengthMax] = [0, most];
    pass = (_, body) => body;
    const content = Buffer.alloc(2 * most + 1, 'a');
    const { file_id, file_size } = await put('long', content, {}, client);
    lengthMax = Number.POSITIVE_INFINITY;
    expect(lengths).toEqual([most, most + 1, most, 1]);
    expect([file_size, (await files.download(file_id)).equals(content)]).toEqual([content.length, true]);
  });
});

it('stops if another sender has written to the session', async () => {
  const { uploadId } = await interruptedUpload('found', Buffer.from('abcdef'), 1);
  const found = async () => (await files.listUploadSessions()).find((session) => session.uploadId === uploadId)!;
  const [one, two] = [await found(), await found()];
  await one.uploadChunk(Buffer.from('bc'));
  expect(await two.uploadChunk(Buffer.from('XYZ')).catch(errorCode)).toBe('conflict');
  await one.uploadChunk(Buffer.from('def'));
  expect(`${await files.download((await one.complete()).file_id)}`).toBe('abcdef');
});

itRandom('never mixes the bytes of two senders in one session', 5, async (random) => {
  const contents = [0, 1, 2].map(() => Buffer.from(random.bytes(400)));
  const common = random.between(1, 300);
  for (const content of contents) contents[0]!.copy(content, 0, 0, common);
  const { uploadId } = await interruptedUpload(`met ${random.seed}`, contents[0]!, random.between(1, common));
  const listed = async () =>
    (await files.listUploadSessions({ pageSize: 100 })).find((session) => session.uploadId === uploadId)!;
  let writers = await Promise.all(contents.map(async (content) => ({ content, session: await listed() })));
  const step = async ({ content, session }: (typeof writers)[number]) => {
    const at = session.uploadedSize;
    return session.uploadChunk(content.subarray(at, at + random.between(1, 100))).then(
      () => true,
      (error) => errorCode(error) !== 'conflict',
    );
  };
  for (;;) {
    const writer = random.pick(writers);
    if (!(await step(writer))) writers = writers.filter((each) => each !== writer);
    if (writer.session.uploadedSize < 400 || !writers.includes(writer)) continue;
    const { file_id } = await writer.session.complete();
    expect((await files.download(file_id)).equals(writer.content)).toBe(true);
    break;
  }
});
