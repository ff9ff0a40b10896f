import { once } from 'node:events';
import { connect as http2Connect } from 'node:http2';
import { connect } from 'node:net';
import { extract } from 'tar-stream';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { archiveFilesAheadCountMax } from '../../../../src/api/http/tar-archive.js';
import { type BlobHash, formatHash, hashHex, parseHash } from '../../../../src/base/digest.js';
import { CairnError } from '../../../../src/base/errors.js';
import { type CairnClient, connect as connectClient } from '../../../../src/client/client.js';
import { buildTree } from '../../../../src/format/tree/build-tree.js';
import type { TreeItem } from '../../../../src/format/tree/tree-item.js';
import { encodeNode } from '../../../../src/format/tree/tree-node.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { emptyDirectory, file, leaf, link, projectItems, sorted } from '../../../support/content/trees.js';
import { ask, type HttpVersion, type TestRequest } from '../../../support/protocols/http-client.js';
import { collectGarbage } from '../../../support/runner/collect-garbage.js';
import { type Served, serve, WatchedStore } from '../../../support/servers/served.js';
import { seededRandom } from '../../../support/simulation/random.js';

const random = seededRandom(11);
const store = new WatchedStore();
let served: Served;

beforeAll(async () => {
  served = await serve(store);
});
afterAll(() => served.server.close());
afterEach(async () => {
  store.beforeRead = () => {};
  store.onRead = () => {};
  await expect.poll(() => store.openHandles).toBe(0);
  expect(store.misuses).toBe(0);
});

/** Stores a tree's nodes. The contents of its files are present only if `kept` created them. */
async function planted(items: readonly TreeItem[]): Promise<string> {
  const { digest } = await buildTree(sorted(items), async (_, bytes) => void (await store.write(bytes)));
  return hashHex(digest.hash);
}

async function kept(path: string, content: string | Uint8Array): Promise<TreeItem> {
  const { digest } = await store.write(Buffer.from(content));
  return { kind: 'file', path, digest, executable: false, readonly: false };
}

const large = random.bytes(300_000);
let tree: string;
beforeAll(async () => {
  tree = await planted([
    await kept('a.txt', 'text'),
    await kept('ä ö.json', '{}'),
    await kept('large.bin', large),
    await kept('html', '<html>'),
    await kept('site/index.html', '<link href=style.css rel=stylesheet>'),
    await kept('site/style.css', 'a{}'),
    await kept('site/evil.svg', '<svg/>'),
    await kept('plain/one', '1'),
    await kept('plain/two', '22'),
    await kept('folder-index/index.html/file', 'x'),
    emptyDirectory('nothing'),
    link('to-site', 'site'),
    link('to-text', 'a.txt'),
    link('no-page.html', 'a.txt'),
    link('dangling', 'none'),
    link('loop', 'loop'),
    file('lost.txt', 'never stored'),
  ]);
});

const blobHeaders = {
  'cache-control': 'public, max-age=31536000, immutable',
  'x-content-type-options': 'nosniff',
  'content-security-policy': expect.stringMatching(/^sandbox allow-same-origin allow-downloads; default-src 'none'; /),
};
const tagOf = (bytes: string | Uint8Array) => `"${formatHash(digestBlob(Buffer.from(bytes)).hash)}"`;

interface Row extends TestRequest {
  readonly path: string;
  readonly status: number;
  readonly want?: Readonly<Record<string, unknown>>;
  readonly content?: string | Uint8Array;
  readonly code?: string;
}

const text = { 'content-type': 'text/plain; charset=utf-8', etag: tagOf('text'), 'content-length': '4' };

const rows: Row[] = [
  { path: '/a.txt', status: 200, want: { ...blobHeaders, ...text, 'accept-ranges': 'bytes' }, content: 'text' },
  { path: '/a.txt?x=/', status: 200, want: text, content: 'text' },
  { path: '/a.txt', method: 'HEAD', status: 200, want: { ...blobHeaders, ...text }, content: '' },
  {
    path: '/a.txt',
    headers: { range: 'bytes=1-2' },
    status: 206,
    want: { ...blobHeaders, ...text, 'content-length': '2', 'content-range': 'bytes 1-2/4' },
    content: 'ex',
  },
  {
    path: '/large.bin',
    headers: { range: 'bytes=-100000' },
    status: 206,
    want: { 'content-range': `bytes 200000-299999/300000` },
    content: large.subarray(200_000),
  },
  { path: '/a.txt', headers: { range: 'bytes=9-' }, status: 416, code: 'out_of_range' },
  {
    path: '/a.txt',
    headers: { 'if-none-match': tagOf('text') },
    status: 304,
    want: { ...blobHeaders, etag: text.etag },
    content: '',
  },
  { path: '/a.txt', headers: { 'if-match': '"other"' }, status: 412, code: 'failed_precondition' },
  { path: '/a.txt', headers: { 'if-range': '"other"', range: 'bytes=1-2' }, status: 200, content: 'text' },
  {
    path: '/%C3%A4%20%C3%B6.json',
    status: 200,
    want: { 'content-type': 'application/json; charset=utf-8' },
    content: '{}',
  },
  { path: '/large.bin', status: 200, want: { 'content-type': 'application/octet-stream' }, content: large },
  { path: '/html', status: 200, want: { ...blobHeaders, 'content-type': 'application/octet-stream' } },
  { path: '/site/evil.svg', status: 200, want: { ...blobHeaders, 'content-type': 'image/svg+xml' } },
  { path: '/to-text', status: 200, want: { etag: text.etag }, content: 'text' },
  { path: '/no-page.html', status: 200, want: { ...blobHeaders, 'content-type': 'text/html; charset=utf-8' } },
  { path: '/to-site/style.css', status: 200, want: { 'content-type': 'text/css; charset=utf-8' }, content: 'a{}' },
  {
    path: '/site/',
    status: 200,
    want: { ...blobHeaders, 'content-type': 'text/html; charset=utf-8', 'accept-ranges': 'bytes' },
  },
  { path: '/site/', headers: { accept: '*/*' }, status: 200, content: '<link href=style.css rel=stylesheet>' },
  { path: '/site/', headers: { range: 'bytes=0-4' }, status: 206, content: '<link' },
  { path: '/to-site/', status: 200, want: { 'content-type': 'text/html; charset=utf-8' } },
  { path: '/a.txt/', status: 404, code: 'not_found' },
  { path: '/none', status: 404, code: 'not_found' },
  { path: '/a', status: 404, code: 'not_found' },
  { path: '/dangling', status: 404, code: 'not_found' },
  { path: '/loop', status: 404, code: 'not_found' },
  { path: '/lost.txt', status: 500, code: 'corrupt' },
  {
    path: '/lost.txt',
    method: 'HEAD',
    status: 500,
    want: { 'cairn-error-reason': 'content_lost', 'cache-control': 'no-store' },
  },
  { path: '/site//style.css', status: 404, code: 'not_found' },
  { path: '/site%2Fstyle.css', status: 404, code: 'not_found' },
  { path: '/%ff', status: 400, code: 'invalid_argument' },
  { path: '/a.txt', method: 'PUT', status: 405, want: { allow: 'GET, HEAD, OPTIONS' } },
];

describe.each<HttpVersion>(['h1', 'h2'])('files of a tree over %s', (version) => {
  it.each(rows)('$method $path $headers is $status', async ({ path, status, want, content, code, ...asked }) => {
    const response = await ask(version, `${served.url}/trees/${tree}${path}`, asked);
    expect(response.status).toBe(status);
    if (want !== undefined) expect(response.headers).toMatchObject(want);
    if (content !== undefined) expect(response.body.equals(Buffer.from(content))).toBe(true);
    if (code !== undefined) expect(JSON.parse(response.body.toString())).toMatchObject({ code });
  });

  it.each([
    { path: '', location: '' },
    { path: '/site', location: '/site/' },
    { path: '/site?q', location: '/site/' },
    { path: '/to-site', location: '/to-site/' },
    { path: '/nothing', location: '/nothing/' },
  ])('"$path" redirects to "$location"', async ({ path, location }) => {
    const { status, headers } = await ask(version, `${served.url}/trees/blake3:${tree.toUpperCase()}${path}`);
    expect([status, headers.location]).toEqual([308, location === '' ? `./${tree}/` : `.${location}`]);
  });

  it.each([
    { path: '/plain/', names: ['one', 'two'] },
    { path: '/nothing/', names: [] },
    { path: '/folder-index/', names: ['index.html'] },
  ])('lists $path, which has no index.html', async ({ path, names }) => {
    const url = `${served.url}/trees/${tree}${path}`;
    const json = { accept: 'application/json' };
    const { status, headers, body } = await ask(version, url, { headers: json });
    expect(status).toBe(200);
    expect(headers).toMatchObject({ ...blobHeaders, 'content-type': 'application/json' });
    const { entries, goesOn } = JSON.parse(body.toString());
    expect([entries.map(({ name }: { name: string }) => name), goesOn]).toEqual([names, false]);
    const again = await ask(version, url, { headers: { ...json, 'if-none-match': headers.etag! } });
    expect([again.status, again.body.length]).toEqual([304, 0]);
    const head = await ask(version, url, { method: 'HEAD', headers: json });
    expect([head.headers['content-length'], head.body.length]).toEqual([headers['content-length'], 0]);
  });

  it.each([{}, { accept: '*/*' }, { accept: 'text/html,*/*;q=0.8' }, { accept: 'application/json;q=0, */*' }])(
    'lists a directory as HTML for the headers %j',
    async (asked) => {
      const { headers, body } = await ask(version, `${served.url}/trees/${tree}/plain/`, { headers: asked });
      expect([headers['content-type'], `${body}`]).toEqual([
        'text/html; charset=utf-8',
        expect.stringContaining('href="one"'),
      ]);
    },
  );
});

describe('a tree by its name', () => {
  let client: CairnClient;
  beforeAll(async () => {
    client = connectClient(served.url);
    const names = await client.namedTrees();
    const versions = [
      await planted([await kept('a.txt', 'old')]),
      await planted([await kept('a.txt', 'text'), await kept('d/f', 'f')]),
    ];
    for (const name of ['docs', 'Übung "1"']) for (const each of versions) await names.set(name, parseHash(each));
  });
  afterAll(() => client.close());

  const named = (path: string, asked?: TestRequest) => ask('h1', `${served.url}/trees/${path}`, asked);
  const askAgain = { 'cache-control': 'no-cache', 'content-security-policy': blobHeaders['content-security-policy'] };

  it.each([
    { path: '@docs/a.txt', content: 'text' },
    { path: '%40docs/a.txt', content: 'text' },
    { path: '@docs@1/a.txt', content: 'old' },
    { path: `@docs@${new Date().toISOString().slice(0, 10)}/a.txt`, content: 'text' },
    { path: '@%C3%9Cbung%20%221%22/a.txt', content: 'text' },
  ])('is served at $path, and is never cached as immutable', async ({ path, content }) => {
    const { status, headers, body } = await named(path);
    expect([status, body.toString()]).toEqual([200, content]);
    expect(headers).toMatchObject({ ...askAgain, etag: tagOf(content) });
    const again = await named(path, { headers: { 'if-none-match': headers.etag! } });
    expect([again.status, again.headers['cache-control']]).toEqual([304, 'no-cache']);
  });

  it('has a later date after each change of its version, and ignores date conditions', async () => {
    const names = await client.namedTrees();
    const dates: number[] = [];
    vi.useFakeTimers({ toFake: ['Date'] });
    onTestFinished(() => void vi.useRealTimers());
    for (const [content, change] of [
      ['one', async () => names.set('weights', parseHash(await planted([await kept('w', 'one')])))],
      ['two', async () => names.set('weights', parseHash(await planted([await kept('w', 'two')])))],
      ['one', () => names.delete('weights@2')],
    ] as const) {
      await change();
      const since = { 'if-modified-since': new Date(Date.now() + 60_000).toUTCString() };
      const { status, body } = await named('@weights/w', { headers: since });
      expect([status, `${body}`]).toEqual([200, content]);
      vi.setSystemTime(Date.now() + 2000);
      const date = (await named('@weights/w')).headers['last-modified'];
      for (const asked of [{ method: 'HEAD' }, { headers: { range: 'bytes=1-1' } }])
        expect((await named('@weights/w', asked)).headers['last-modified']).toBe(date);
      dates.push(Date.parse(`${date}`));
    }
    expect(dates.map((date) => date - dates[0]!)).toEqual([0, 2000, 4000]);
  });

  it('keeps its name in redirects, listings and archives', async () => {
    const { status, headers } = await named('@docs@2/d');
    expect([status, headers]).toMatchObject([308, { ...askAgain, location: './d/' }]);
    expect((await named('@docs/d/')).headers).toMatchObject(askAgain);
    const archive = await named('@%C3%9Cbung%20%221%22.tar');
    expect(archive.headers).toMatchObject({
      ...askAgain,
      'content-disposition': `attachment; filename="_bung \\"1\\".tar"; filename*=UTF-8''%C3%9Cbung%20%221%22.tar`,
    });
    expect(await entriesOf(archive.body)).toEqual(['a.txt=text', 'd/f=f']);
  });

  it.each([
    ['@other/', 404],
    ['@docs@3/', 404],
    ['@docs@x/', 400],
    ['@/', 400],
    ['@%FF/', 400],
    [`@${'f'.repeat(64)}/`, 400],
  ])('%s is %i', async (path, status) => {
    expect((await named(path)).status).toBe(status);
  });

  it('suggests the @ that a name lacks', async () => {
    const { status, body } = await named('docs@1/a.txt');
    expect([status, body.toString()]).toEqual([400, expect.stringContaining('/trees/@docs@1/')]);
  });
});

describe('trees that cannot be served', () => {
  const swapped = encodeNode(leaf(file('b'), file('a')));
  const climbing = encodeNode(leaf(link('out', '../../etc/passwd')));
  const absolute = encodeNode(leaf(file('/etc/passwd')));
  it.each([
    { name: 'absent', bytes: undefined, status: 404 },
    { name: 'not a tree', bytes: Buffer.from('text'), status: 400 },
    { name: 'too large for a node', bytes: random.bytes(100_000), status: 400 },
    { name: 'out of order', bytes: swapped, status: 400 },
    { name: 'with a symlink that escapes the tree', bytes: climbing, status: 400 },
    { name: 'with an absolute path', bytes: absolute, status: 400 },
  ])('$name', async ({ bytes, status }) => {
    if (bytes !== undefined) await store.write(bytes);
    const name = hashHex(digestBlob(bytes ?? random.bytes(9)).hash);
    for (const path of ['', '/', '/a', '/out', '//etc/passwd', '.tar']) {
      const response = await ask('h1', `${served.url}/trees/${name}${path}`);
      expect(response.status).toBe(path.startsWith('//') ? 404 : status);
      expect(JSON.parse(response.body.toString())).toMatchObject({ code: expect.any(String) });
      expect(response.headers['cache-control']).toBe('no-store');
    }
  });

  it.each(['', 'abc', `${'0'.repeat(63)}g`])('named "%s"', async (name) => {
    for (const path of ['', '/', '/a', '.tar']) {
      expect((await ask('h1', `${served.url}/trees/${name}${path}`)).status).toBe(400);
    }
  });

  it("with a file whose size differs from its blob's", async () => {
    const { digest } = await store.write(Buffer.from('claimed'));
    const wrongSize = await planted([{ ...file('a'), digest: { ...digest, size: 6 } }]);
    for (const method of ['GET', 'HEAD']) {
      expect((await ask('h1', `${served.url}/trees/${wrongSize}/a`, { method })).status).toBe(500);
    }
    expect((await ask('h1', `${served.url}/trees/${wrongSize}.tar`)).status).toBe(500);
  });
});

describe('the origin check of a loopback server', () => {
  it('lets a page load its resources, but not make changes from a null origin', async () => {
    const own = { 'sec-fetch-site': 'same-origin', 'sec-fetch-mode': 'no-cors' };
    const { status } = await ask('h1', `${served.url}/trees/${tree}/site/style.css`, { headers: own });
    expect(status).toBe(200);
    const sandboxed = { origin: 'null', 'content-type': 'text/plain' };
    const posted = await ask('h1', `${served.url}/blobs`, {
      method: 'POST',
      headers: sandboxed,
      body: Buffer.from('x'),
    });
    expect(posted.status).toBe(403);
  });
});

describe.each<HttpVersion>(['h1', 'h2'])('archives over %s', (version) => {
  const url = (name: string) => `${served.url}/trees/${name}.tar`;

  it('contain the tree, and have their own ETag', async () => {
    const small = await planted([await kept('a', 'A'), await kept('b/c', 'C'), emptyDirectory('d'), link('l', 'b/c')]);
    const { status, headers, body } = await ask(version, url(small));
    expect(status).toBe(200);
    expect(headers).toMatchObject({
      ...blobHeaders,
      'content-type': 'application/x-tar',
      'content-disposition': `attachment; filename="${small}.tar"`,
      'accept-ranges': 'none',
    });
    expect(headers['content-length']).toBeUndefined();
    expect(await entriesOf(body)).toEqual(['a=A', 'b/c=C', 'd/', 'l->b/c']);
    const again = await ask(version, url(small), { headers: { 'if-none-match': headers.etag! } });
    expect([again.status, again.body.length]).toEqual([304, 0]);
    const head = await ask(version, url(small), { method: 'HEAD' });
    expect([head.status, head.headers.etag, head.body.length]).toEqual([200, headers.etag, 0]);
    const ranged = await ask(version, url(small), { headers: { range: 'bytes=0-9' } });
    expect([ranged.status, ranged.body.length]).toEqual([200, body.length]);
  });

  it('are rejected up front if a blob or node is missing', async () => {
    const items = [await kept('a', random.bytes(200_000)), file('b', 'not here')];
    const response = await ask(version, url(await planted(items)));
    expect(response.status).toBe(500);
    expect(JSON.parse(response.body.toString())).toMatchObject({
      code: 'corrupt',
      message: expect.stringContaining(hashHex(digestBlob(Buffer.from('not here')).hash)),
    });
    const nodes: BlobHash[] = [];
    const empty = Array.from({ length: 500 }, (_, i) => link(`${version}${i}`, 'x'));
    const { digest } = await buildTree(sorted(empty), async (node, bytes) => {
      nodes.push(node.hash);
      await store.write(bytes);
    });
    await store.delete([nodes[0]!]);
    expect((await ask(version, url(hashHex(digest.hash)))).status).toBe(500);
    expect((await ask(version, url(hashHex(digest.hash)), { method: 'HEAD' })).status).toBe(500);
  });

  it('are aborted on an error, and never appear complete', async () => {
    const big = await planted([await kept('a', random.bytes(2_000_000)), await kept('b', random.bytes(2_000_000))]);
    let reads = 0;
    store.beforeRead = () => {
      if (++reads > 6) throw new CairnError('corrupt', 'damaged');
    };
    await expect(ask(version, url(big))).rejects.toThrow();
  });

  it('return an error response if they fail before the first byte', async () => {
    const big = await planted([await kept('a', random.bytes(2_000_000))]);
    const { size } = (await store.stat([digestOf(big)]))[0]!;
    store.beforeRead = () => {
      if (reading) throw new CairnError('corrupt', 'damaged');
    };
    let reading = false;
    store.onRead = ({ end }) => {
      reading = end > size;
    };
    const { status, body } = await ask(version, url(big));
    expect([status, JSON.parse(body.toString()).code]).toEqual([500, 'corrupt']);
  });

  it('release all resources when the client disconnects', async () => {
    const items = await Promise.all([...Array(40).keys()].map((i) => kept(`f${i}`, random.bytes(1_000_000))));
    const big = await planted(items);
    let bytesRead = 0;
    store.onRead = ({ start, end }) => {
      bytesRead += end - start;
    };
    const leave = await beginDownload(version, `/trees/${big}.tar`);
    for (let before = -1; before !== bytesRead;) {
      before = bytesRead;
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
    expect(bytesRead).toBeLessThan(25_000_000);
    expect(store.openHandles).toBeGreaterThan(0);
    expect(store.openHandles).toBeLessThanOrEqual(archiveFilesAheadCountMax + 1);
    leave();
    await expect.poll(() => store.openHandles).toBe(0);
    expect(bytesRead).toBeLessThan(25_000_000);
  });
});

it('an archive has a length over HTTP/1.0, where truncation is otherwise undetectable', async () => {
  const name = await planted([
    await kept('a', 'text'),
    emptyDirectory('b'),
    await kept(`${'long/'.repeat(40)}ä`, large),
  ]);
  const whole = (await ask('h1', `${served.url}/trees/${name}.tar`)).body;
  const socket = connect(served.port, '127.0.0.1');
  socket.write(`GET /trees/${name}.tar HTTP/1.0\r\n\r\n`);
  const pieces: Buffer[] = [];
  for await (const piece of socket) pieces.push(piece);
  const [head, ...body] = Buffer.concat(pieces).toString('latin1').split('\r\n\r\n');
  expect(head).toMatch(/^HTTP\/1\.1 200 /);
  expect(head).toContain(`content-length: ${whole.length}`);
  expect(Buffer.from(body.join('\r\n\r\n'), 'latin1').equals(whole)).toBe(true);
});

it('a large tree is archived in little memory', async () => {
  const [files, fileBytes] = [8000, 32_768];
  const { digest } = await store.write(random.bytes(fileBytes));
  const name = await planted(projectItems(files).map(({ path }) => ({ ...file(path), digest })));
  let bytes = 0;
  let openMax = 0;
  let memoryMax = 0;
  store.onRead = () => {
    openMax = Math.max(openMax, store.openHandles);
  };
  await collectGarbage();
  const before = process.memoryUsage().arrayBuffers;
  let measuredAt = 0;
  const response = await fetch(`${served.url}/trees/${name}.tar`);
  for await (const piece of response.body!) {
    bytes += piece.length;
    if (bytes - measuredAt < 2 ** 26) continue;
    measuredAt = bytes;
    await collectGarbage();
    memoryMax = Math.max(memoryMax, process.memoryUsage().arrayBuffers);
  }
  expect(bytes).toBe(files * (512 + fileBytes) + 1024);
  expect(openMax).toBeLessThanOrEqual(archiveFilesAheadCountMax + 1);
  expect(memoryMax - before).toBeLessThan(100_000_000);
});

function digestOf(hex: string): BlobHash {
  return new Uint8Array(Buffer.from(hex, 'hex')) as BlobHash;
}

async function entriesOf(archive: Buffer): Promise<string[]> {
  const reader = extract();
  reader.end(archive);
  const found: string[] = [];
  for await (const entry of reader) {
    const pieces: Buffer[] = [];
    for await (const piece of entry) pieces.push(piece as Buffer);
    const { name, type, linkname } = entry.header;
    const content = type === 'file' ? `=${Buffer.concat(pieces)}` : '';
    found.push(type === 'symlink' ? `${name}->${linkname}` : name + content);
  }
  return found;
}

/** Sends a request, and reads only the first piece of the response. */
async function beginDownload(version: HttpVersion, path: string): Promise<() => void> {
  if (version === 'h1') {
    const socket = connect(served.port, '127.0.0.1');
    socket.on('error', () => {});
    socket.write(`GET ${path} HTTP/1.1\r\nhost: localhost\r\n\r\n`);
    await once(socket, 'readable');
    return () => socket.destroy();
  }
  const session = http2Connect(served.url);
  const stream = session.request({ ':path': path });
  stream.on('error', () => {});
  await once(stream, 'response');
  return () => {
    stream.close(8);
    session.close();
  };
}

it('resolves a path once for all its ranges, until the tree is deleted', async () => {
  const root = await planted([await kept('ranged', large)]);
  const read = async () => {
    const response = await fetch(`${served.url}/trees/${root}/ranged`, { headers: { range: 'bytes=5-9' } });
    return { status: response.status, bytes: new Uint8Array(await response.arrayBuffer()) };
  };
  await read();
  const [content, reads] = [hashHex(digestBlob(large).hash), [] as string[]];
  store.onRead = (_, hash) => void reads.push(hashHex(hash));
  expect(await read()).toEqual({ status: 206, bytes: large.slice(5, 10) });
  // The collector may still be reading the trees of earlier tests.
  expect(reads.filter((hash) => hash === root || hash === content)).toEqual([content]);
  await store.delete([parseHash(root)]);
  expect((await read()).status).toBe(404);
});
