// Plants a marker in every kind of data of the registry, follows docs/operating/erase.md, and searches the data directories.

import { randomBytes } from 'node:crypto';
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { create, toBinary } from '@bufbuild/protobuf';
import { expect } from 'vitest';
import { s3KeysOf } from '../../src/api/auth/s3-keys.js';
import { FileClient } from '../../src/client/files/file-client.js';
import { ActionResultSchema } from '../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { dataKinds } from '../../src/server/data-kinds.js';
import { sha256Of } from '../support/build-caches/bazel-results.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { S3Client } from '../support/protocols/s3-client.js';
import { S3Writer } from '../support/protocols/s3-writer.js';
import { readProjectFile } from '../support/runner/source-tree.js';
import { testDirectory } from '../support/servers/tiers.js';

const page = readProjectFile('docs/operating/erase.md');
/** With these chunks, the server cuts the blob of the kind `chunks`. */
export const eraseFlags = [
  '--gateway',
  'all',
  '--chunking',
  'fastcdc:128KiB',
  '--listen',
  's3=127.0.0.1:0',
  '--s3-writes',
];
const password = 'correct horse';

/** A user of a deployment. `data` contains the data directories of all its nodes. */
class Admin {
  token: string | undefined;

  constructor(
    readonly urls: readonly string[],
    readonly s3: S3Writer,
    private readonly data: string,
    readonly work: string,
  ) {}

  run(args: readonly string[], input?: Buffer | string) {
    const env = { CAIRN_PASSWORD: password, ...(this.token && { CAIRN_TOKEN: this.token }) };
    return runCairn([...args], { server: this.urls[0]!, input, env });
  }

  async ok(args: readonly string[], input?: Buffer | string): Promise<string> {
    const { code, stdout, stderr } = await this.run(args, input);
    expect(code, `${args.join(' ')}: ${stderr}`).toBe(0);
    return stdout;
  }

  async logIn(): Promise<void> {
    this.token = (await this.ok(['token', 'create', '--user', 'root'])).split('\n')[0];
  }

  async http(method: string, path: string, body?: Uint8Array | string, type?: string): Promise<Buffer> {
    const headers = {
      ...(this.token && { authorization: `Bearer ${this.token}` }),
      ...(type && { 'content-type': type }),
    };
    const response = await fetch(this.urls.at(-1) + path, {
      method,
      headers,
      ...(body && { body: Buffer.from(body) }),
    });
    expect(response.ok, `${method} ${path}: ${response.status}`).toBe(true);
    return Buffer.from(await response.arrayBuffer());
  }

  /** Runs a command or a request that the page must have, with these values for its placeholders. */
  async follow(line: string, values: Readonly<Record<string, string>> = {}): Promise<string> {
    expect(page).toContain(`\`${line}\``);
    const [first, ...rest] = line
      .split(' ')
      .map((word) => word.replace(/[A-Z][A-Z\d]+/g, (name) => values[name] ?? name));
    return first === 'cairn' ? this.ok(rest) : String(await this.http(first!, rest[0]!));
  }

  /** Returns the path of a new file, which is alone in its directory. */
  async file(content: Buffer): Promise<string> {
    const path = join(this.work, randomBytes(8).toString('hex'), 'key.pem');
    await mkdir(dirname(path));
    await writeFile(path, content);
    return path;
  }

  async digestOf(content: Buffer): Promise<string> {
    return (await this.ok(['hash', '-'], content)).split(' ')[0]!;
  }

  /** The paths of the files that contain each marker. */
  async search(markers: ReadonlyMap<string, Buffer>): Promise<Record<string, string[]>> {
    const found: Record<string, string[]> = {};
    for (const path of await readdir(this.data, { recursive: true })) {
      // A directory, or a file that the server has just removed.
      const bytes = await readFile(join(this.data, path)).catch(() => undefined);
      for (const [name, marker] of markers) if (bytes?.includes(marker)) found[name] = [...(found[name] ?? []), path];
    }
    return found;
  }
}

/** Stores the content, and returns the function that deletes it as the page says. */
type Plant = (admin: Admin, content: Buffer) => Promise<() => Promise<unknown>>;

async function putResult(admin: Admin, action: string, output: Buffer): Promise<void> {
  const digest = { hash: sha256Of(output), sizeBytes: BigInt(output.length) };
  await admin.http('PUT', `/cas/${digest.hash}`, output);
  const result = create(ActionResultSchema, { outputFiles: [{ path: 'out', digest }] });
  await admin.http('PUT', `/main/ac/${sha256Of(action)}`, toBinary(ActionResultSchema, result));
}

/** Each part goes to another node, as behind a load balancer. Returns the upload's ID. */
async function upload({ urls }: Admin, name: string, size: number, parts: readonly Buffer[]): Promise<string> {
  const files = new FileClient({ addresses: [urls[0]!] });
  const { uploadId } = await files.createUploadSession(name, size).finally(() => files.close());
  let offset = 0;
  for (const [index, part] of parts.entries()) {
    const type = 'application/offset+octet-stream';
    const headers = { 'tus-resumable': '1.0.0', 'upload-offset': `${offset}`, 'content-type': type };
    const url = `${urls[(index + 1) % urls.length]}/api/v1/tus/${uploadId}`;
    expect((await fetch(url, { method: 'PATCH', headers, body: new Uint8Array(part) })).status).toBe(204);
    offset += part.length;
  }
  return uploadId;
}

/** The first word of a name is the kind. */
const contentCases: Readonly<Record<string, Plant>> = {
  async blob(admin, content) {
    await admin.ok(['put', '-'], content);
    return async () => admin.follow('cairn rm DIGEST', { DIGEST: await admin.digestOf(content) });
  },
  async chunks(admin, content) {
    // A cache cuts only blobs that have chunks in common.
    const common = randomBytes(1_500_000);
    const whole = Buffer.concat([content, common]);
    for (const blob of [whole, common]) await admin.http('POST', '/blobs', blob);
    await admin.ok(['gc']);
    expect(await admin.ok(['why', ...(await admin.ok(['ls'])).match(/blake3:\w+/g)!])).toContain('the chunked blob');
    return async () => admin.follow('cairn rm DIGEST', { DIGEST: await admin.digestOf(whole) });
  },
  async file(admin, content) {
    await upload(admin, 'payroll.csv', content.length + 100, [content, randomBytes(100)]);
    return () => admin.follow('cairn file rm NAME --yes', { NAME: 'payroll.csv' });
  },
  async upload(admin, content) {
    const ID = await upload(admin, 'unfinished', 2 * content.length, [content]);
    return () => admin.follow('cairn file abort ID', { ID });
  },
  async 'upload in parts'(admin, body) {
    const ID = await admin.s3.begin('unfinished in parts');
    await admin.s3.add('unfinished in parts', ID, 1, { body });
    return () => admin.follow('cairn file abort ID', { ID });
  },
  async 'upload whose part was replaced'({ s3 }, body) {
    const id = await s3.begin('replaced');
    await s3.add('replaced', id, 1, { body });
    return () => s3.add('replaced', id, 1, { body: 'harmless' });
  },
  async 'upload that was completed without a part'({ s3 }, body) {
    const id = await s3.begin('chosen');
    const [used] = [await s3.add('chosen', id, 1, { body: 'harmless' }), await s3.add('chosen', id, 2, { body })];
    return () => s3.complete('chosen', id, [used]);
  },
  async tree(admin, content) {
    const [directory, mirror] = [dirname(await admin.file(content)), join(admin.work, 'mirror')];
    const sync = async (text: string) => {
      await writeFile(join(directory, 'notes'), text);
      await admin.ok(['sync', directory, '--name', 'data']);
    };
    await sync('first');
    await sync('second');
    await admin.ok(['trees', 'set', 'tagged', 'data@1']);
    await admin.ok(['checkout', 'data', mirror]);
    return async () => {
      await admin.follow('cairn trees rm-path NAME PATH', { NAME: 'data', PATH: 'key.pem' });
      for (const DIRECTORY of [directory, mirror]) {
        await admin.follow('cairn checkout NAME DIRECTORY --update', { NAME: 'data', DIRECTORY });
        expect(await readdir(DIRECTORY)).toEqual(['.cairn', 'notes']);
      }
      const references = await admin.follow('cairn why --all DIGEST', { DIGEST: await admin.digestOf(content) });
      for (const [, NAME, VERSION] of references.matchAll(/the tree "(\w+)@(\d+)"/g))
        await admin.follow('cairn trees rm NAME@VERSION', { NAME: NAME!, VERSION: VERSION! });
    };
  },
  async pin(admin, content) {
    await admin.ok(['sync', dirname(await admin.file(content)), '--name', 'pinned']);
    await admin.ok(['pin', 'add', 'release', 'pinned']);
    await admin.ok(['trees', 'rm', 'pinned']);
    return () => admin.follow('cairn pin rm NAME', { NAME: 'release' });
  },
  async blocks(admin, content) {
    await admin.ok(['block', 'write', '7', await admin.file(content)]);
    return () => admin.follow('cairn block rm NUMBER', { NUMBER: '7' });
  },
  async stream(admin, content) {
    await admin.ok(['stream', 'publish', 'news', await admin.file(content)]);
    return () => admin.follow('cairn stream rm KEY', { KEY: 'news' });
  },
  async lfs(admin, content) {
    const SHA256 = sha256Of(content);
    await admin.http('PUT', `/lfs/team/art/objects/${SHA256}`, content);
    return () => admin.follow('DELETE /lfs/REPOSITORY/objects/SHA256', { REPOSITORY: 'team/art', SHA256 });
  },
  async key(admin, content) {
    await admin.http('PUT', '/cache/ci/built', content);
    return async () => {
      await admin.follow('cairn cache rm NAMESPACE KEY', { NAMESPACE: 'http/ci', KEY: 'built' });
      // The next build replaces the tombstone.
      await admin.http('PUT', '/cache/ci/built', 'harmless');
    };
  },
  async 'key that was overwritten'(admin, content) {
    await admin.http('PUT', '/cache/ci/rebuilt', content);
    return () => admin.http('PUT', '/cache/ci/rebuilt', 'harmless');
  },
  async 'key of a saved directory'(admin, content) {
    await admin.ok(['cache', 'save', 'ci/npm', dirname(await admin.file(content))]);
    return () => admin.follow('cairn cache rm KEY', { KEY: 'ci/npm' });
  },
  async 'key of a Bazel result'(admin, content) {
    await putResult(admin, 'leaky', content);
    return async () => {
      const references = await admin.follow('cairn why --all DIGEST', { DIGEST: await admin.digestOf(content) });
      const [, KEY, NAMESPACE] = /the reference "(.+)" in "(.+)"/.exec(references)!;
      await admin.follow('cairn cache rm NAMESPACE KEY', { NAMESPACE: NAMESPACE!, KEY: KEY! });
    };
  },
  async 'key in a cleared namespace'(admin, content) {
    await admin.http('PUT', '/cache/poisoned/built', content);
    return () => admin.ok(['cache', 'clear', 'http/poisoned', '--yes']);
  },
  async alias(admin, content) {
    const path = `/cache/ci/cas/${sha256Of(content)}`;
    await admin.http('PUT', path, content);
    return async () => admin.follow('cairn rm DIGEST', { DIGEST: await admin.digestOf(await admin.http('GET', path)) });
  },
};

/** These kinds have no content outside the metadata, which the page lists under "What remains". */
const metadataCases: Readonly<Record<string, (admin: Admin, text: string) => Promise<unknown>>> = {
  lock: (admin, path) =>
    admin.http('POST', '/lfs/team/art/locks', JSON.stringify({ path }), 'application/vnd.git-lfs+json'),
  row: (admin, text) => admin.ok(['meta', 'put', 'mine', text]),
  // From here on, the server requires credentials.
  async account(admin, name) {
    await admin.ok(['user', 'add', 'root', '--role', 'admin'], `${password}\n`);
    await admin.logIn();
    await admin.ok(['user', 'add', name, '--role', 'reader'], `${password}\n`);
  },
  namespace: (admin, name) => admin.ok(['namespace', 'set', name, '--quota', '1GiB']),
};

/** Stores blobs by their digests, and under keys that stay. Returns the function that checks them. */
async function storeBystanders(admin: Admin): Promise<() => Promise<void>> {
  const contents = Array.from({ length: 5 }, () => randomBytes(2000));
  const [put, synced, inFlight, shared, saved] = contents as [Buffer, Buffer, Buffer, Buffer, Buffer];
  await admin.ok(['put', '-'], put);
  await admin.ok(['sync', dirname(await admin.file(synced))]);
  await admin.http('PUT', `/cas/${sha256Of(inFlight)}`, inFlight);
  for (const action of ['stays', 'goes']) await putResult(admin, action, shared);
  await admin.ok(['cache', 'rm', 'bazel/main', `ac/${sha256Of('goes')}`]);
  await admin.ok(['cache', 'save', 'ci/kept', dirname(await admin.file(saved))]);
  return async () => {
    for (const content of contents.slice(0, -1)) await admin.ok(['get', await admin.digestOf(content)]);
    expect(await admin.ok(['cache', 'why', 'ci/kept'])).toContain('hit');
  };
}

/** `data` contains the data directories of the servers at `urls`, which run with `eraseFlags`. */
export async function expectAllKindsErased(urls: readonly string[], data: string, s3Url: string): Promise<void> {
  const kinds = Object.keys({ ...contentCases, ...metadataCases }).map((name) => name.split(' ')[0]);
  expect(new Set(kinds)).toEqual(new Set(dataKinds.all.map(({ name }) => name)));

  const s3 = new S3Writer({
    send(...request) {
      const client = new S3Client(s3Url, admin.token ? s3KeysOf(admin.token) : undefined);
      return client.send(...request).finally(() => client.close());
    },
  });
  const admin: Admin = new Admin(urls, s3, data, await testDirectory());
  const [markers, names] = [new Map<string, Buffer>(), new Map<string, Buffer>()];
  const deletes: (() => Promise<unknown>)[] = [];
  for (const [name, plant] of Object.entries(contentCases)) {
    // Random bytes, so that compression cannot hide them from the search.
    const content = randomBytes(6000);
    markers.set(name, content.subarray(3000, 3032));
    deletes.push(await plant(admin, content));
  }
  const checkBystanders = await storeBystanders(admin);
  for (const [name, plant] of Object.entries(metadataCases)) {
    const text = `m${randomBytes(12).toString('hex')}`;
    names.set(name, Buffer.from(text));
    await plant(admin, text);
  }
  expect(Object.keys(await admin.search(markers)).sort()).toEqual([...markers.keys()].sort());
  for (const remove of deletes) await remove();

  const { code, stderr } = await admin.run(['gc', '--erase']);
  expect(code).toBe(1);
  expect(await admin.search(markers), 'it deletes no standalone blob unasked').toHaveProperty('lfs');
  const [, remedy] = /run it again with `(.+?)`/.exec(stderr) ?? expect.unreachable(stderr);
  expect(await admin.follow(`cairn gc --erase ${remedy}`)).toContain('erased');
  expect(await admin.search(markers)).toEqual({});
  expect(
    Object.values(await admin.search(names))
      .flat()
      .filter((path) => !/(^|\/)(meta|raft)\//.test(path)),
  ).toEqual([]);
  await checkBystanders();
  expect(await admin.run(['gc', '--erase'])).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('standalone blobs stay'),
  });
}
