// Runs every operation over every kind of data in the registry, through the CLI. A kind without a sample fails the
// first test.

import { createHash, hash } from 'node:crypto';
import { cp, mkdir, open, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { s3KeysOf } from '../../src/api/auth/s3-keys.js';
import { exitCodes } from '../../src/cli/terminal/exit-codes.js';
import { FileClient } from '../../src/client/files/file-client.js';
import { dataKinds } from '../../src/server/data-kinds.js';
import type { DataKind } from '../../src/store/gc/data-kind.js';
import { textBytes } from '../support/content/text-bytes.js';
import { flipCompressedInLog, flipInLog } from '../support/disk/damage-blobs.js';
import { freePorts } from '../support/network/free-ports.js';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { S3Client } from '../support/protocols/s3-client.js';
import { S3Writer } from '../support/protocols/s3-writer.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { seededRandom } from '../support/simulation/random.js';

const password = 'correct horse';
const s3Flags = (port: number) => ['--listen', '127.0.0.1:0', '--listen', `s3=127.0.0.1:${port}`, '--s3-writes'];
const work = suiteDirectory('kinds');

/** A server, which has the account `root` or none. */
async function start(name: string, ...flags: string[]) {
  const [s3Port] = await freePorts(1);
  const server = await startCairnServer([
    '--data',
    join(work, name),
    '--gateway',
    'all',
    ...s3Flags(s3Port!),
    ...flags,
  ]);
  const { url } = server;
  let token: string | undefined;
  const run = (...args: string[]) => runCairn(args, { server: url, env: token ? { CAIRN_TOKEN: token } : {} });
  const ok = async (...args: string[]) => {
    const { code, stdout, stderr } = await run(...args);
    expect(code, `${args.join(' ')}: ${stderr}`).toBe(exitCodes.ok);
    return stdout;
  };
  const logIn = async () => {
    const { stdout } = await runCairn(['token', 'create', '--user', 'root'], {
      server: url,
      env: { CAIRN_PASSWORD: password },
    });
    token = stdout.split('\n')[0];
  };
  const http = async (method: string, path: string, body?: string, type?: string) => {
    const headers = { ...(token && { authorization: `Bearer ${token}` }), ...(type && { 'content-type': type }) };
    return (await fetch(url + path, { method, headers, ...(body !== undefined && { body }) })).text();
  };
  const s3 = new S3Writer({
    send(...request) {
      const client = new S3Client(`http://127.0.0.1:${s3Port}`, token ? s3KeysOf(token) : undefined);
      return client.send(...request).finally(() => client.close());
    },
  });
  if ((await run('ls')).code !== exitCodes.ok) await logIn();
  return { url, run, ok, http, s3, logIn, stop: () => server.stop() };
}
type Server = Awaited<ReturnType<typeof start>>;

/** Large enough for its blob to have its own file, and too small to be chunked. */
const contentOf = (kind: string) => Buffer.from(seededRandom(kind.length).bytes(35_000)).toString('hex') + kind;
const sha256Of = (text: string) => createHash('sha256').update(text).digest('hex');
const pathOf = (kind: string) => join(work, 'input', kind, 'content');
const hashOf = async (kind: string) => (await runCairn(['hash', pathOf(kind)])).stdout.split(/\s/)[0]!;
const uploadBytes = 3 << 20;

interface Sample {
  /** Stores the content, and returns the name that the registry lists. */
  store(server: Server, content: string): Promise<string>;
  /** It may use the sample up. */
  isWhole(server: Server, content: string, name: string): Promise<boolean>;
  /** The referrer that `why`, `scrub` and `fsck` report for its blobs. */
  readonly neededBy?: RegExp;
  /** What `du` lists. */
  readonly usage?: string;
}

const prints = async (server: Server, content: string, ...args: string[]) =>
  (await server.run(...args)).stdout === content;
const overHttp = (path: (content: string) => string, name: (content: string) => string) => ({
  store: (server: Server, content: string) => server.http('PUT', path(content), content).then(() => name(content)),
  isWhole: async (server: Server, content: string) => (await server.http('GET', path(content))) === content,
});

const s3Headers = {
  'x-amz-meta-mtime': '1.5',
  'content-type': 'text/x-sample',
  'content-encoding': 'gzip',
  'content-disposition': 'attachment; filename="a.txt"',
  'cache-control': 'max-age=60',
};
let partTag = '';

async function hasObject({ s3 }: Server, content: string, key: string): Promise<boolean> {
  const { text, headers } = await s3.get(key);
  return text === content && Object.entries(s3Headers).every(([name, value]) => headers[name] === value);
}

/** The first word of a sample's name is its kind. */
const samples: Readonly<Record<string, Sample>> = {
  blob: {
    store: async (server) => (await server.ok('put', pathOf('blob'))).split(/\s/)[0]!,
    isWhole: (server, content, name) => prints(server, content, 'get', name),
  },
  file: {
    store: (server) => server.ok('file', 'put', pathOf('file')).then(() => 'content'),
    async isWhole(server, content) {
      const [id] =
        (await server.ok('file', 'ls'))
          .split('\n')
          .find((line) => line.includes('content'))
          ?.split('\t') ?? [];
      return (await server.http('GET', `/api/v1/files/${id}`)) === content;
    },
    neededBy: /the file "content"/,
    usage: 'file\tcontent',
  },
  'file from S3': {
    store: (server, content) => server.s3.put('object', content, s3Headers).then(() => 'object'),
    isWhole: async (server, content, key) =>
      (await hasObject(server, content, key)) &&
      (await server.s3.get(key)).headers.etag === `"${hash('md5', content)}"`,
    neededBy: /the file "object"/,
  },
  upload: {
    async store({ url }) {
      const files = new FileClient({ addresses: [url] });
      const session = await files.createUploadSession('unfinished', 2 * uploadBytes);
      await session.uploadChunk(seededRandom(99).bytes(uploadBytes));
      files.close();
      return session.uploadId;
    },
    // The bytes after the last complete chunk must be sent again on another machine.
    isWhole: async (server, _content, id) =>
      /"uploaded_size":[1-9]/.test(await server.http('GET', `/api/v1/uploads/${id}`)),
    neededBy: /the upload/,
  },
  'upload in parts': {
    async store({ s3 }, body) {
      const uploadId = await s3.begin('parts', s3Headers);
      partTag = (await s3.add('parts', uploadId, 2, { body })).etag;
      return uploadId;
    },
    async isWhole(server, content, id) {
      await server.s3.complete('parts', id, [{ number: 2, etag: partTag }]);
      return hasObject(server, content, 'parts');
    },
    neededBy: /the upload/,
  },
  tree: {
    store: (server) => server.ok('sync', join(work, 'input/tree'), '--name', 'docs').then(() => 'docs'),
    isWhole: (server, content) => prints(server, content, 'cat', 'docs', 'content'),
    neededBy: /the tree "docs@1"/,
    usage: 'tree\tdocs',
  },
  pin: {
    async store(server) {
      await server.ok('sync', join(work, 'input/pin'), '--name', 'pinned');
      await server.ok('pin', 'add', 'release', (await server.ok('trees', 'pinned')).trimEnd().split('\t').at(-1)!);
      await server.ok('trees', 'rm', 'pinned');
      return 'release';
    },
    isWhole: async (server, content) =>
      (await server.ok('pin')).includes('release') && prints(server, content, 'get', await hashOf('pin')),
    neededBy: /the pin "release"/,
    usage: 'pin\trelease',
  },
  blocks: {
    store: (server) => server.ok('block', 'write', '7', pathOf('blocks')).then(() => '7'),
    isWhole: (server, content) => prints(server, content, 'block', 'read', '7'),
    neededBy: /the numbered file 7/,
    usage: 'blocks\t7',
  },
  stream: {
    store: (server) => server.ok('stream', 'publish', 'news', pathOf('stream')).then(() => 'news'),
    isWhole: (server, content) => prints(server, content, 'stream', 'follow', 'news'),
    neededBy: /the stream "news"/,
    usage: 'stream\tnews',
  },
  lfs: {
    ...overHttp(
      (content) => `/lfs/team/art/objects/${sha256Of(content)}`,
      (content) => `team/art/${sha256Of(content)}`,
    ),
    neededBy: /the git-lfs object \w+ of "team\/art"/,
    usage: 'lfs\tteam/art',
  },
  lock: {
    async store(server) {
      await server.http('POST', '/lfs/team/art/locks', '{"path":"a.psd"}', 'application/vnd.git-lfs+json');
      return 'team/art:a.psd';
    },
    isWhole: async (server) => (await server.http('GET', '/lfs/team/art/locks')).includes('"path":"a.psd"'),
  },
  key: {
    ...overHttp(
      () => '/cache/ci/built',
      () => 'http/ci/built',
    ),
    neededBy: /the reference "built"|a cache key/,
  },
  alias: overHttp((content) => `/cache/ci/cas/${sha256Of(content)}`, sha256Of),
  row: {
    store: (server) => server.ok('meta', 'put', 'mine', 'a value').then(() => 'mine'),
    isWhole: async (server) => (await server.run('meta', 'get', 'mine')).stdout.includes('a value'),
  },
  // These come last, since they make the server require credentials.
  account: {
    async store(server) {
      await runCairn(['user', 'add', 'root', '--role', 'admin'], { server: server.url, input: `${password}\n` });
      await server.logIn();
      return 'root';
    },
    isWhole: async (server) => (await server.run('user', 'list')).stdout.includes('root'),
  },
  namespace: {
    store: (server) => server.ok('namespace', 'set', 'team', '--quota', '1GiB').then(() => 'team'),
    isWhole: async (server) => (await server.ok('namespace')).includes('team\tquota 1'),
  },
};

/** Derived kinds are not copied or evicted by themselves, and have the last test. */
const ownKinds = dataKinds.all.filter(({ isDerived }) => !isDerived);
const kindOf = (sample: string) => sample.split(' ')[0]!;
const kindNames = Object.keys(samples).sort();
const kindsThat = (has: (kind: DataKind) => unknown) =>
  kindNames.filter((sample) => ownKinds.some((kind) => kind.name === kindOf(sample) && has(kind)));
/** By kind: the sample's name, and the blobs that storing it has added. */
const stored = new Map<string, { readonly name: string; readonly blobs: readonly string[] }>();
const blobsAt = async (server: Server) => (await server.ok('ls')).match(/blake3:\w+/g) ?? [];

async function wholeKinds(server: Server): Promise<string[]> {
  const whole: string[] = [];
  for (const [kind, { name }] of stored)
    if (await samples[kind]!.isWhole(server, contentOf(kind), name)) whole.push(kind);
  return whole.sort();
}

/** Runs a server on a copy of the store that has all samples. */
async function withCopy(name: string, flags: string[], body: (server: Server) => Promise<void>): Promise<void> {
  await cp(join(work, 'original'), join(work, name), { recursive: true });
  await withServer(name, flags, body);
}

async function withServer(name: string, flags: string[], body: (server: Server) => Promise<void>): Promise<void> {
  const server = await start(name, ...flags);
  await body(server).finally(() => server.stop());
}

beforeAll(async () => {
  await withServer('original', [], async (server) => {
    let known: string[] = [];
    for (const [kind, sample] of Object.entries(samples)) {
      await mkdir(join(work, 'input', kind), { recursive: true });
      await writeFile(pathOf(kind), contentOf(kind));
      const name = await sample.store(server, contentOf(kind));
      await server.ok('gc');
      const blobs = await blobsAt(server);
      stored.set(kind, { name, blobs: blobs.filter((blob) => !known.includes(blob)) });
      known = blobs;
    }
    await server.ok('backup', join(work, 'place'));
  });
});

it('has a sample of every kind, with a referrer if the kind references blobs', () => {
  expect(new Set(kindNames.map(kindOf))).toEqual(new Set(ownKinds.map(({ name }) => name)));
  expect(kindNames.filter((kind) => samples[kind]!.neededBy)).toEqual(
    kindsThat((kind) => kind.roots ?? kind.referenceIn),
  );
});

it('gc keeps every kind', () =>
  withCopy('collected', [], async (server) => {
    await server.ok('gc');
    expect(await wholeKinds(server)).toEqual(kindNames);
  }));

it('why, rm and du know what each kind references', () =>
  withCopy('asked', [], async (server) => {
    const usage = await server.ok('du');
    for (const [kind, { blobs }] of stored) {
      const { neededBy, usage: line = '' } = samples[kind]!;
      expect(usage).toContain(line);
      if (blobs.length === 0) continue;
      for (const why of (await server.ok('why', ...blobs)).trimEnd().split('\n'))
        expect(why).toMatch(neededBy ?? 'is a standalone blob');
      for (const flags of [['--dry-run'], []]) {
        const deleted = (await server.run('rm', ...flags, ...blobs)).stdout.match(/blake3:\w+/g) ?? [];
        expect(deleted, kind).toEqual(neededBy === undefined ? blobs : []);
      }
    }
  }));

it('a cache evicts the evictable kinds, and no others', () =>
  withCopy('cache', ['--max-size', '1MiB', '--keep', '1s'], async (server) => {
    const evictable = kindsThat((kind) => kind.evictable).flatMap((kind) => stored.get(kind)!.blobs);
    await expect
      .poll(async () => (await blobsAt(server)).filter((blob) => evictable.includes(blob)), { interval: 500 })
      .toEqual([]);
    expect(await wholeKinds(server)).toEqual(kindsThat((kind) => !kind.evictable));
  }));

it('a backup lists every kind, and restores it into a directory', async () => {
  const contents = (await runCairn(['backup', join(work, 'place'), '--contents'])).stdout.split('\n');
  for (const [kind, { name }] of stored) expect(contents).toContain(`${kindOf(kind)}\t${name}`);
  expect(contents.filter((line) => line.startsWith('row\t'))).toHaveLength(1);
  expect(await runCairn(['restore', join(work, 'place'), '--data', join(work, 'restored')])).toMatchObject({ code: 0 });
  await withServer('restored', [], async (server) => {
    await server.ok('gc');
    expect(await wholeKinds(server)).toEqual(kindNames);
  });
});

it.each(['restore', 'move'])('%s copies every kind to a running server, or names it and fails', (operation) =>
  withCopy(`source of ${operation}`, [], (source) =>
    withServer(`target of ${operation}`, [], async (target) => {
      const run = (...flags: string[]) =>
        operation === 'move'
          ? source.run('move', target.url, ...flags)
          : target.run('restore', join(work, 'place'), ...flags);
      const { code, stderr } = await run();
      expect(code, stderr).toBe(exitCodes.failed);
      for (const kind of kindsThat((each) => each.staysWithServer))
        expect(stderr).toContain(`left out: ${stored.get(kind)!.name}`);
      expect(await run('--without-accounts')).toMatchObject({ code: exitCodes.ok, stderr: '' });
      await target.ok('gc');
      expect(await wholeKinds(target)).toEqual(kindsThat((kind) => !kind.staysWithServer));
    }),
  ),
);

it('restore copies single items to a running server, or reports that it cannot', () =>
  withServer('single', [], async (server) => {
    const restored: string[] = [];
    for (const [kind, { name }] of stored) {
      const { code, stderr } = await server.run('restore', join(work, 'place'), `${kindOf(kind)}:${name}`);
      if (code === exitCodes.ok) restored.push(kind);
      else expect(stderr).toContain(`a single ${kindOf(kind)} cannot be restored`);
    }
    await server.ok('gc');
    expect(await wholeKinds(server)).toEqual(restored.sort());
    expect(restored).toEqual(['alias', 'blob', 'blocks', 'file', 'file from S3', 'lfs', 'pin', 'stream', 'tree']);
    await server.ok('block', 'write', '7', pathOf('blob'));
    expect((await server.run('restore', join(work, 'place'), 'blocks:7')).stderr).toContain('has a different item');
    for (const absent of ['pin:none', `blake3:${'1'.repeat(64)}`])
      expect((await server.run('restore', join(work, 'place'), absent)).code).toBe(exitCodes.notFound);
  }));

it('fsck and scrub name every damaged kind, a backup keeps its copy, a move fails, and restore repairs it', async () => {
  const [data, place] = [join(work, 'damaged'), join(work, 'pruned')];
  await cp(join(work, 'original'), data, { recursive: true });
  await cp(join(work, 'place'), place, { recursive: true });
  for (const entry of await readdir(join(data, 'large'), { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue;
    const file = await open(join(entry.parentPath, entry.name), 'r+');
    await file.write('damage', 1000).finally(() => file.close());
  }
  await flipInLog(data, seededRandom(99).bytes(uploadBytes).subarray(1000, 2000));
  for (const kind of ['file', 'file from S3', 'upload in parts', 'lfs', 'key', 'alias'])
    await flipCompressedInLog(data, Buffer.from(contentOf(kind)));
  const expectAllNamed = (report: string) => {
    for (const [kind, { blobs }] of stored) {
      const line = report.split('\n').find((each) => blobs.some((blob) => each.startsWith(blob)));
      if (blobs.length > 0) expect(line, kind).toMatch(samples[kind]!.neededBy ?? 'not referenced');
    }
  };
  expectAllNamed((await runCairn(['fsck', '--data', data])).stdout);
  await withServer('damaged', [], async (server) => {
    const { stdout } = await server.run('scrub', '--now');
    expectAllNamed(stdout);
    expect(await server.run('backup', place, '--keep-last', '1')).toMatchObject({ code: exitCodes.corrupt });
    await withServer('target of damaged', [], async ({ url }) => {
      expect((await server.run('move', url, '--without-accounts')).stderr).toContain('not moved, because damaged');
    });
    await server.ok(
      'cluster',
      'maintenance',
      /"nodeId":"([^"]+)"/.exec(await server.ok('cluster', 'nodes', '--json'))![1]!,
      'off',
    );
    await server.ok('restore', place, ...stdout.match(/^blake3:\w+/gm)!);
    await server.ok('scrub', '--now');
    await server.ok('gc');
    expect(await wholeKinds(server)).toEqual(kindNames);
  });
});

it('chunks stay and go with their blob, also through a backup and a move', async () => {
  expect(dataKinds.all.filter(({ isDerived }) => isDerived).map(({ name }) => name)).toEqual(['chunks']);
  const flags = ['--chunking', 'fastcdc:128KiB'];
  const [alone, shared] = [1, 2].map((seed) => textBytes(seededRandom(seed), 1_500_000).toString()) as [string, string];
  const [place, file] = [join(work, 'chunked place'), join(work, 'input/shared')];
  await writeFile(file, shared);
  const names: string[] = [];
  let chunks: string[] = [];
  const expectCopy = async (server: Server) => {
    expect((await blobsAt(server)).filter((blob) => chunks.includes(blob))).toEqual(chunks);
    expect(await server.ok('why', chunks[0]!)).toContain(`the chunked blob ${names[0]}`);
    expect(await server.ok('file', 'get', 'shared')).toBe(shared);
    for (const [index, content] of [alone, shared].entries())
      expect(await server.ok('get', names[index]!)).toBe(content);
  };
  await withServer('chunked', flags, async (server) => {
    names.push(/blake3:\w+/.exec(await server.http('POST', '/blobs', alone))![0]);
    await server.ok('gc');
    chunks = (await blobsAt(server)).filter((blob) => blob !== names[0]);
    expect(chunks.length).toBeGreaterThan(5);
    for (const why of (await server.ok('why', ...chunks)).trimEnd().split('\n'))
      expect(why).toContain(`the chunked blob ${names[0]}`);
    expect((await server.run('rm', '--dry-run', ...chunks)).stdout).not.toContain('blake3:');
    names.push(/blake3:\w+/.exec(await server.http('POST', '/blobs', shared))![0]);
    await server.ok('gc');
    await server.ok('file', 'put', file);
    await server.ok('backup', place);
  });
  await runCairn(['restore', place, '--data', join(work, 'chunked restored')]);
  await withServer('chunked restored', flags, expectCopy);
  await cp(join(work, 'chunked'), join(work, 'chunked source'), { recursive: true });
  await withServer('chunked source', flags, (source) =>
    withServer('chunked target', flags, (target) => source.ok('move', target.url).then(() => expectCopy(target))),
  );
  await withServer('chunked', [...flags, '--max-size', '1MiB', '--keep', '1s', '--evict-existing'], async (server) => {
    const left = async () => (await blobsAt(server)).filter((blob) => blob === names[0] || chunks.includes(blob));
    await expect.poll(left, { interval: 500 }).toEqual([]);
    expect(await server.ok('file', 'get', 'shared')).toBe(shared);
  });
});
