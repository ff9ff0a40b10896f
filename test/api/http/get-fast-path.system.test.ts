// The GET fast path on a real server with accounts. The server's Node parser has a header limit below that of the
// fast path, so a padded request gets 200 only from the fast path, and 431 from Node.

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { Agent, get, type IncomingMessage } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest';
import { hashHex } from '../../../src/base/digest.js';
import { connect } from '../../../src/client/client.js';
import { FileClient } from '../../../src/client/files/file-client.js';
import type { LinkTarget } from '../../../src/client/services/access-client.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { password } from '../../support/access/accounts.js';
import { flipInLog } from '../../support/disk/damage-blobs.js';
import { type CairnServerProcess, startCairnServer } from '../../support/processes/cairn-process.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { type SeededRandom, seededRandom } from '../../support/simulation/random.js';

const blob = Buffer.from(seededRandom(7).bytes(3000));
const path = `/blobs/${hashHex(digestBlob(blob).hash)}`;
const padding = { 'x-padding': 'a'.repeat(1400) };
const range = { range: 'bytes=0-9' };
/** The fast path takes no request with this header. */
const declined = { te: 'trailers' };
const basic = `Basic ${btoa(`root:${password}`)}`;

function randomGet(random: SeededRandom, size: number, etag: string, date: string) {
  const oneRange = () => {
    const start = Math.max(0, random.pick([0, 65_536, size, random.below(size)]) + random.between(0, 2) - 1);
    const length = random.below(random.pick([2, 70_000, 1_200_000]));
    return random.pick([`${start}-${start + length}`, `${start}-${start + length - 1}`, `${start}-`, `-${length}`]);
  };
  const tags = [etag, `W/${etag}`, `"other", ${etag}`, '"other"', '*'];
  const dates = [date, new Date(0).toUTCString(), new Date(2 ** 42).toUTCString(), 'yesterday'];
  const optional = {
    'if-match': tags,
    'if-none-match': tags,
    'if-modified-since': dates,
    'if-unmodified-since': dates,
    'if-range': [...tags, ...dates],
    'cairn-want-manifest': ['1'],
    'accept-encoding': ['identity', 'gzip, deflate, br'],
    origin: ['https://app.example', 'https://other.example'],
  };
  const headers: Record<string, string> = {};
  const ranges = Array.from({ length: random.pick([0, 1, 1, 1, 1, 3]) }, oneRange);
  if (ranges.length > 0) headers.range = `bytes=${ranges.join(random.pick([',', ', ']))}`;
  for (const [name, values] of Object.entries(optional)) if (random.chance(0.15)) headers[name] = random.pick(values);
  const query = random.chance(0.6)
    ? ''
    : random.pick(['?version=1', '?version=2', '?version=3', '?disposition=inline', '?a=b']);
  return { headers, query, method: random.chance(0.15) ? 'HEAD' : 'GET' };
}

describe.each([
  { workers: 0, flags: [] },
  { workers: 2, flags: ['--cors-origin', 'https://app.example'] },
])('with $workers workers and the flags $flags', ({ workers, flags }) => {
  let directory: string;
  let server: CairnServerProcess;
  let admin: ReturnType<typeof connect>;
  let accounts: Awaited<ReturnType<typeof admin.accounts>>;
  const agents: Agent[] = [];

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'cairn-get-fast-path-'));
    const env = { NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ''} --max-http-header-size=1400` };
    server = await startCairnServer(['--data', directory, '--workers', `${workers}`, ...flags], {
      ownProcess: true,
      env,
    });
    await fetch(server.url + path, { method: 'PUT', body: blob });
    admin = connect(server.url, { user: 'root', password });
    accounts = await admin.accounts();
    await accounts.addAccount({ name: 'root', roles: ['admin'], password });
  });
  afterEach(() => {
    for (const agent of agents.splice(0)) agent.destroy();
  });
  afterAll(async () => {
    admin.close();
    await server.stop('SIGKILL');
    await rm(directory, { recursive: true, force: true });
  });

  /** Returns a function that sends GETs over one kept-alive connection. */
  function connection() {
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    agents.push(agent);
    return async (authorization: string | undefined, more: Record<string, string> = {}, at = path, method = 'GET') => {
      const request = get(server.url + at, {
        agent,
        method,
        headers: { ...(authorization && { authorization }), ...more },
      });
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        request.on('response', resolve).on('error', reject);
      });
      const headers: IncomingMessage['headers'] = { ...response.headers, date: '' };
      return { status: response.statusCode, headers, body: await buffer(response), isReused: request.reusedSocket };
    };
  }

  async function newToken(options: Parameters<typeof accounts.createToken>[0] = {}) {
    const { id, token } = await accounts.createToken(options);
    return { id, header: `Bearer ${token}` };
  }

  /**
   * Returns enough connections to reach every worker. On each, the fast path has just served a range for this token.
   */
  async function servedConnections(header: string) {
    const connections = Array.from({ length: 4 }, connection);
    for (const send of [...connections, ...connections]) {
      expect((await send(header, { ...padding, ...range })).status).toBe(206);
    }
    return connections;
  }

  const fromPage = flags.slice(1).map((origin) => ({ origin }));
  it.each([{}, { range: 'bytes=10-99' }, ...fromPage])(
    'serves a valid token as the general handler does: %j',
    async (more) => {
      const { header } = await newToken({ operations: ['read'] });
      // A whole blob takes the fast path only while the store's synchronous reads are quick.
      const fast = await vi.waitFor(async () => {
        await connection()(header);
        const response = await connection()(header, { ...more, ...padding });
        expect(response.status).not.toBe(431);
        return response;
      }, 30_000);
      expect(fast).toEqual(await connection()(basic, more));
      expect(fast.body).toEqual('range' in more ? blob.subarray(10, 100) : blob);
      expect(fast.headers).toHaveProperty('cache-control', expect.stringMatching(/^private,/));
    },
  );

  it('keeps a connection for a short blob that needs an asynchronous read, but not for a long one', async () => {
    const { header } = await newToken({ operations: ['read'] });
    const [short, long] = [65_536, 65_537].map((size) => Buffer.from(seededRandom(size).bytes(size)));
    const pathOf = async (bytes: Buffer) => `/blobs/${hashHex((await admin.put(bytes)).digest.hash)}`;
    const [send] = await servedConnections(header);
    const at = await pathOf(short!);
    const fast = await send!(header, padding, at);
    expect({ ...fast, isReused: false }).toEqual(await connection()(basic, {}, at));
    expect(fast.body.equals(short!)).toBe(true);
    expect((await send!(header, padding, await pathOf(long!))).status).toBe(431);
  });

  describe('for a range by name', () => {
    const name = `open/${'é'.repeat(60)} 1.mp4`;
    const content = Buffer.from(seededRandom(8).bytes(2_500_000));
    const paths: Record<string, string> = {
      file: `/files/${encodeURI(name)}`,
      'named tree': '/trees/@open%2Fsite/a.css',
    };

    beforeAll(async () => {
      const files = new FileClient({ addresses: [server.url], user: 'root', password });
      await files.upload(name, content.subarray(7, 4103));
      await files.upload(name, content).finally(() => files.close());
      const { hash } = (await admin.put(content)).digest;
      const directory = await mkdtemp(join(tmpdir(), 'cairn-get-fast-path-'));
      await writeFile(join(directory, 'a.css'), content);
      await admin
        .sync(directory, { name: 'open/site', cache: false })
        .finally(() => rm(directory, { recursive: true }));
      const access = await admin.access();
      await access.setNamespace({ namespace: 'open', isPublic: true });
      const link = async (target: LinkTarget) => new URL((await access.createLink(target, 3600)).url).pathname;
      paths.tree = `/trees/${hashHex((await (await admin.namedTrees()).find('open/site')).tree)}/a.css`;
      paths["blob's link"] = await link({ blob: hash });
      paths["file's link"] = await link({ file: name });
      paths["tree's link"] = `${await link({ tree: 'open/site' })}a.css`;
      // `Last-Modified` changes once in the second after an upload.
      await sleep(1100);
    });
    afterAll(async () => (await admin.access()).setNamespace({ namespace: 'open', isPublic: false }));

    type Request = { readonly method?: string; readonly query?: string } & Record<string, string>;

    const comparable = ({ status, headers, body }: Awaited<ReturnType<ReturnType<typeof connection>>>) => {
      const [type, boundary = 'no boundary'] = String(headers['content-type']).split('boundary=');
      const digest = digestBlob(Buffer.from(body.toString('latin1').replaceAll(boundary, ''), 'latin1'));
      return { status, digest, headers: { ...headers, 'content-type': type } };
    };

    /** Returns a function that sends requests over one connection, which must stay on the fast path. */
    function comparing(header: string | undefined, at: string) {
      const [fast, general] = [connection(), connection()];
      return async ({ method, query = '', ...more }: Request, status: number, want?: Buffer) => {
        const response = await fast(header, { ...more, ...padding }, at + query, method);
        const other = await general(header, { ...more, ...declined }, at + query, method);
        expect(comparable(response), JSON.stringify(more)).toEqual(comparable(other));
        expect([response.status, want?.equals(response.body) ?? true]).toEqual([status, true]);
        return response.headers;
      };
    }

    it.each(['file', 'tree', 'named tree', "blob's link", "file's link", "tree's link"])(
      'responds as the general handler does: %s',
      async (kind) => {
        for (const header of [undefined, (await newToken()).header]) {
          const check = comparing(header, paths[kind]!);
          const { etag = '' } = await check({ method: 'HEAD' }, 200);
          await check({ range: 'bytes=-8' }, 206, content.subarray(-8));
          await check({ range: 'bytes=1300000-' }, 206, content.subarray(1_300_000));
          await check({ range: 'bytes=5-900004', 'if-range': etag }, 206, content.subarray(5, 900_005));
          await check({ range: 'bytes=900-999, 1-5,2000-99999,-9' }, 206);
          await check({ ...range, 'if-none-match': etag }, 304);
          await check({ range: 'bytes=60000-125535', 'if-match': etag }, 206, content.subarray(60_000, 125_536));
        }
      },
    );

    const fastStatuses = new Set<number | undefined>();
    itRandom(
      'responds to random ranges, conditions and queries as the general handler does',
      6,
      async (random) => {
        const [at, general] = [random.pick([paths.file!, ...Object.values(paths)]), connection()];
        const { etag = '', 'last-modified': date = 'never' } = (await general(undefined, declined, at, 'HEAD')).headers;
        let fast = connection();
        for (let count = 0; count < 30; count++) {
          const { headers, query, method } = randomGet(random, content.length, etag, date);
          let response = await fast(undefined, { ...headers, ...padding }, at + query, method);
          if (response.status === 431) {
            // A declined request must reach Node's server intact.
            fast = connection();
            response = await connection()(undefined, headers, at + query, method);
          } else fastStatuses.add(response.status);
          const other = await general(undefined, { ...headers, ...declined }, at + query, method);
          // An error has the id of its call.
          const view = (one: typeof other) => (other.status! >= 400 ? one.status : comparable(one));
          expect(view(response), JSON.stringify([method, at + query, headers])).toEqual(view(other));
        }
      },
      () => expect([...fastStatuses]).toEqual(expect.arrayContaining([200, 206, 304])),
    );

    it("obeys a file's query and dates, and serves a small file whole", async () => {
      const check = comparing(undefined, paths.file!);
      const { 'last-modified': date = '' } = await check(
        { ...range, query: '?version=2' },
        206,
        content.subarray(0, 10),
      );
      await check({ query: '?version=1' }, 200, content.subarray(7, 4103));
      await check({ ...range, 'if-modified-since': date }, 304);
      expect(await check({ query: '?version=1', 'cairn-want-manifest': '1' }, 200)).toHaveProperty('cairn-manifest');
      expect(await check({ ...range, query: '?disposition=inline' }, 206)).toHaveProperty(
        'content-disposition',
        'inline',
      );
      expect(await check(range, 206)).toHaveProperty('content-disposition', 'attachment');
    });

    it.each([
      { status: 412, more: { 'if-unmodified-since': new Date(0).toUTCString() } },
      { status: 412, more: { 'if-match': '"other"' } },
      { status: 416, more: { range: 'bytes=2500000-' } },
      { status: 404, query: '?version=3' },
      { status: 400, query: '?version=0' },
      { status: 400, query: '?version=1&version=2' },
      { status: 400, query: '?version=1&disposition=none' },
    ])('refuses %j', async ({ status, more, query = '' }) => {
      expect((await connection()(undefined, { ...range, ...more }, paths.file + query)).status).toBe(status);
    });

    it('sees a new version at once, and damage in a range that it has served', async () => {
      const [{ header }, send, at] = [await newToken(), connection(), '/files/changing'];
      const versions = [1, 2].map((seed) => Buffer.from(seededRandom(seed).bytes(100_000)));
      for (const body of versions) {
        await fetch(server.url + at, { method: 'PUT', body, headers: { authorization: header } });
        for (const _ of [1, 2])
          expect((await send(header, { ...range, ...padding }, at)).body).toEqual(body.subarray(0, 10));
      }
      await flipInLog(directory, versions[1]!.subarray(5, 50));
      expect((await send(header, range, at)).status).toBe(500);
    });
  });

  it('leaves passwords to the general handler', async () => {
    expect((await connection()(basic, { ...padding, ...range })).status).toBe(431);
  });

  it.each<{ name: string; header(): Promise<string | undefined>; status: number }>([
    { name: 'no token', header: async () => undefined, status: 401 },
    { name: 'a token with a wrong signature', header: async () => `${(await newToken()).header}AAAA`, status: 401 },
    { name: 'a write-only token', header: async () => (await newToken({ operations: ['write'] })).header, status: 403 },
  ])('refuses $name, also after a valid token on the same connection', async ({ header, status }) => {
    const refused = await header();
    expect((await connection()(refused)).status).toBe(status);
    for (const send of await servedConnections((await newToken()).header)) {
      expect(await send(refused, range)).toMatchObject({ status, isReused: true });
    }
  });

  it('refuses a write-only token that an upload has put into the cache', async () => {
    const { header } = await newToken({ operations: ['write'] });
    for (let count = 0; count < 4; count++) {
      const headers = { authorization: header, connection: 'close' };
      expect((await fetch(server.url + path, { method: 'PUT', body: blob, headers })).status).toBe(200);
    }
    for (let count = 0; count < 4; count++) expect((await connection()(header, range)).status).toBe(403);
  });

  it.each<{ name: string; seconds?: number; end(account: string, id: string): Promise<unknown> }>([
    { name: 'its revocation', end: (account, id) => accounts.revokeToken(account, id) },
    { name: 'its expiry', seconds: 8, end: () => sleep(8000) },
    { name: 'the deletion of its account', end: (account) => accounts.removeAccount(account) },
    { name: 'a key rotation', end: () => accounts.rotateKey(0) },
  ])('refuses a token on kept-alive connections immediately after $name', async ({ name, seconds, end }) => {
    const account = name.replaceAll(' ', '-');
    await accounts.addAccount({ name: account, roles: ['reader'], password });
    const { id, header } = await newToken({ account, seconds });
    const connections = await servedConnections(header);
    await end(account, id);
    for (const send of connections) expect(await send(header, range)).toMatchObject({ status: 401, isReused: true });
    expect((await connection()(header)).status).toBe(401);
  });
});
