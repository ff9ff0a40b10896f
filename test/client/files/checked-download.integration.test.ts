// Whole-file downloads through a proxy that modifies them. sdk/cases.json has the cases shared by all three languages.

import { readdir, readFile, writeFile } from 'node:fs/promises';
import { createServer, type IncomingHttpHeaders, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { errorCode } from '../../../src/base/errors.js';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { FileClient as BrowserFileClient } from '../../../src/client/browser.js';
import { FileClient } from '../../../src/client/files/file-client.js';
import { parseChunking } from '../../../src/server/config/parse-settings.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { type Served, serve } from '../../support/servers/served.js';
import { seededRandom } from '../../support/simulation/random.js';
import { withDirectory } from '../../support/stores/local-store.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

/** With 1 KiB chunks, one manifest is inlined in a header and the other has two leaves. */
const contents = { short: Buffer.from(seededRandom(1).bytes(3000)), long: Buffer.from(seededRandom(2).bytes(600_000)) };
const ids = { short: '', long: '' };

type Change = (path: string, body: Buffer, headers: IncomingHttpHeaders) => Buffer;
let change: Change;
let paths: string[];
let served: Served;
let url: string;
let node: FileClient;

const proxy = createServer((incoming, outgoing) => {
  const { method, headers, url: path = '' } = incoming;
  paths.push(path);
  const onwards = request(served.url + path, { method, headers }, async (response) => {
    const { 'transfer-encoding': _, ...passed } = response.headers;
    const body = change(path, await buffer(response), passed);
    outgoing.writeHead(response.statusCode!, { ...passed, 'content-length': body.length }).end(body);
  });
  incoming.pipe(onwards);
});

beforeAll(async () => {
  served = await serve(new MemoryStore(), { chunking: parseChunking('fixed:1KiB') });
  const direct = new FileClient({ addresses: [served.url] });
  for (const name of ['short', 'long'] as const) ids[name] = (await direct.upload(name, contents[name])).file_id;
  direct.close();
  await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
  url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  node = new FileClient({ addresses: [url], maxConnections: 1 });
});
beforeEach(() => {
  change = (_, body) => body;
  paths = [];
});
afterAll(async () => {
  node.close();
  proxy.close();
  proxy.closeAllConnections();
  await served.server.close();
});

const isDownload = (path: string) => /^\/files\/|^\/api\/v1\/files\/(f_\w+|batch\/download)(\?|$)/.test(path);

/** Changes the first byte of the long file's penultimate chunk. */
const flippedAt = 584 * 1024;
const flipBit: Change = (_, body) => {
  const at = body.indexOf(contents.long.subarray(flippedAt, flippedAt + 16));
  if (at >= 0) body[at]! ^= 1;
  return body;
};
const loginPage: Change = (path, body, headers) => {
  if (!isDownload(path)) return body;
  Object.assign(headers, { 'content-type': 'text/html', etag: '"login"' });
  return Buffer.from('<html>Please sign in</html>');
};
/** Substitutes the manifest of different content. */
const flipNode: Change = (path, body) => {
  if (path.startsWith('/blobs/')) body[60]! ^= 1;
  return body;
};

describe.each<{ name: string; read(id: string): AsyncIterable<Uint8Array> }>([
  {
    name: 'downloadStream',
    async *read(id) {
      yield* await node.downloadStream(id);
    },
  },
  {
    name: 'downloadAll',
    async *read(id) {
      yield* node.downloadAll(await node.info(id));
    },
  },
  {
    name: 'downloadBatch',
    async *read(id) {
      for await (const { content } of node.downloadBatch([id])) yield* content!;
    },
  },
  { name: 'downloadStream in browsers', read: (id) => new BrowserFileClient({ addresses: [url] }).downloadStream(id) },
])('$name', ({ read }) => {
  it.each<{ name: string; change: Change }>([
    { name: 'unmodified', change: (_, body) => body },
    {
      name: 'without ETags',
      change(_, body, headers) {
        delete headers.etag;
        return body;
      },
    },
  ])('downloads a correct file $name', async (given) => {
    change = given.change;
    for (const name of ['short', 'long'] as const) expect(await buffer(read(ids[name]))).toEqual(contents[name]);
  });

  it('fails before yielding a modified byte', async () => {
    change = flipBit;
    let length = 0;
    const reading = async () => {
      for await (const piece of read(ids.long)) length += piece.length;
    };
    expect(await reading().catch(errorCode)).toBe('corrupt');
    expect(length).toBeLessThanOrEqual(flippedAt);
  });

  it.each([
    { name: 'a login page', change: loginPage },
    { name: 'a changed manifest', change: flipNode },
  ])('rejects $name', async (given) => {
    change = given.change;
    expect(await buffer(read(ids.long)).catch(errorCode)).toBe('corrupt');
  });
});

it('yields no byte of a part of a batch that names no manifest', async () => {
  change = (_, body) => Buffer.from(body.toString('latin1').replace(/^(ETag|Cairn-Manifest): .*\r\n/gm, ''), 'latin1');
  const outcomes: unknown[] = [];
  for await (const { content } of node.downloadBatch([ids.short]))
    outcomes.push(await content![Symbol.asyncIterator]().next().catch(errorCode));
  expect(outcomes).toEqual(['corrupt']);
});

it('needs no extra request for a small file, and one per manifest node for a large one', async () => {
  await node.download(ids.short);
  for await (const { content } of node.downloadBatch([ids.short, ids.short])) await buffer(content!);
  expect(paths).toHaveLength(2);
  await node.download(ids.long);
  expect(paths).toHaveLength(2 + 1 + 3);
});

it.each([
  { name: 'a changed bit', change: flipBit },
  { name: 'a login page', change: loginPage },
])('exits `cairn file get` with 5 for $name, and keeps the old file', (given) =>
  withDirectory(async (cwd) => {
    change = given.change;
    await writeFile(join(cwd, 'copy'), 'old');
    expect((await runCairn(['file', 'get', 'long', '-o', 'copy'], { server: url, cwd })).code).toBe(exitCodes.corrupt);
    expect([await readdir(cwd), await readFile(join(cwd, 'copy'), 'utf8')]).toEqual([['copy'], 'old']);
  }),
);
