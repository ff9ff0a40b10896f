// The library called from untyped JavaScript: input is converted correctly, or rejected with the argument's name.

import { Readable } from 'node:stream';
import { buffer, text } from 'node:stream/consumers';
import { runInNewContext } from 'node:vm';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import * as browser from '../../src/client/browser.js';
import { type CairnClient, connect, digestBlob, FileClient, formatHash } from '../../src/client/client.js';
import { uploadTree } from '../support/content/upload-tree.js';
import { type Served, serve } from '../support/servers/served.js';
import { MemoryStore } from '../support/stores/memory-store.js';

let served: Served;
let client: CairnClient;
let files: FileClient;

beforeAll(async () => {
  served = await serve(new MemoryStore());
  client = connect(served.url);
  files = new FileClient({ addresses: [served.url] });
});
afterAll(async () => {
  client.close();
  files.close();
  await served.server.close();
});

/** Bypasses the type checker. */
const untyped = (value: unknown) => value as never;
const decoded = (bytes: Buffer, encoding: BufferEncoding) =>
  Readable.from([bytes], { objectMode: false }).setEncoding(encoding);

const content = 'né 😀!!!!';
const bytes = Buffer.from(content);
const digest = digestBlob(bytes);
const copy = () => new Uint8Array(bytes).buffer;

describe.each([
  { name: 'a string', make: () => content },
  { name: 'an ArrayBuffer', make: copy },
  { name: 'a Uint16Array', make: () => new Uint16Array(copy()) },
  { name: 'a DataView with an offset', make: () => new DataView(new Uint8Array([0, ...bytes]).buffer, 1) },
  { name: 'bytes from another realm', make: () => runInNewContext(`new Uint8Array([${[...bytes]}]).buffer`) },
  { name: 'a Blob', make: () => new Blob([content]) },
  { name: 'a stream of text', make: () => Readable.from(['né ', '', '😀!!!!']) },
  { name: 'text split inside a character', make: () => [content.slice(0, 4), content.slice(4)] },
  { name: 'a stream with the encoding UTF-8', make: () => decoded(bytes, 'utf8') },
  { name: 'a web stream', make: () => new Blob([content]).stream() },
  {
    name: 'a web stream that cannot be iterated',
    make: () => ({ getReader: () => new Blob([content]).stream().getReader() }),
  },
])('$name', ({ name, make }) => {
  it('is stored as a blob', async () => {
    expect((await client.put(make())).digest).toEqual(digest);
    expect((await browser.connect(served.url).put(make())).digest).toEqual(digest);
    await client.delete([digest]);
    expect(await client.put(make(), { expect: digest })).toMatchObject({ existed: false });
    await client.delete([digest]);
    expect(await client.putMany([{ digest, open: make }])).toMatchObject({ uploadedCount: 1 });
    expect(await text(client.get(digest))).toBe(content);
    await client.delete([digest]);
  });

  it('is stored as a file', async () => {
    // Use a separate server, because the file would reference the blob that the other tests delete.
    const own = await serve(new MemoryStore());
    const named = new FileClient({ addresses: [own.url] });
    const [batched] = await named.uploadBatch([{ name, content: make() }]);
    const stored = [
      batched!.stored!,
      await named.uploadStream(name, bytes.length, make()),
      await named.uploadResumable(name, bytes.length, make),
    ];
    for (const file of stored) expect(await text(named.downloadAll(file))).toBe(content);
    named.close();
    await own.server.close();
  });
});

it('stores text as files, records and blocks', async () => {
  expect(String(await files.download((await files.upload('text', 'né')).file_id))).toBe('né');
  const streams = await client.streams();
  await streams.append('text', ['n', { bytes: 'é' }]);
  expect(await streams.publish('text', ['é'])).toMatchObject({ size: 5 });
  const blocks = await client.blocks();
  await blocks.write(1, 'né');
  await blocks.append(1, ['né']);
  expect(await blocks.stat(1)).toMatchObject({ bytes: 6 });
});

it('accepts digests as strings', async () => {
  const stored = (await client.put('named')).digest;
  const [name, absent] = [formatHash(stored.hash), formatHash(digestBlob('absent').hash)];
  for (const form of [name, name.slice('blake3:'.length), stored, stored.hash, { hash: name, size: 5 }]) {
    expect(await text(client.get(form))).toBe('named');
    expect(await client.digestOf(form)).toEqual(stored);
    expect(await client.stat([form, absent])).toMatchObject([{ size: 5 }, undefined]);
    expect(await client.missing([form, absent])).toEqual([absent]);
    expect((await client.readBatch([absent, form])).map((each) => each?.length)).toEqual([undefined, 5]);
    expect(await client.put('named', { expect: form })).toMatchObject({ existed: true });
    expect(await client.putSmall([{ digest: form, bytes: 'named' }])).toEqual([true]);
    expect(await client.checkDelete([form])).toEqual([true]);
    expect((await buffer(client.slice(form))).length).toBeGreaterThan(5);
  }
  expect(await client.putMany([{ digest: untyped({ hash: name, size: 5 }), open: () => 'named' }])).toMatchObject({
    presentCount: 1,
  });
  await expect(client.put('other', { expect: name })).rejects.toMatchObject({ code: 'digest_mismatch' });
  const retention = await client.retention();
  await retention.pin('kept', name);
  expect((await retention.explain(name)).neededBy).toContain('kept');
  await retention.unpin('kept', name);
  expect(await client.delete([name])).toEqual([true]);

  const { manifest } = await files.info((await files.upload('proven', 'content')).file_id);
  expect(await text(client.getFile(manifest!))).toBe('content');
  const tree = await uploadTree(client, { a: 'b' });
  expect(await client.checkTree(tree)).toMatchObject({ complete: true });
  expect(await (await client.namedTrees()).set('tree', tree)).toMatchObject({ version: 1 });
});

it('reports why a blob of putMany failed', async () => {
  const summary = await client.putMany([{ digest: digestBlob('this'), open: () => 'that' }]);
  expect(summary).toMatchObject({ failedCount: 1, firstError: { code: 'digest_mismatch' } });
});

it.each<[says: string, call: () => Promise<unknown>]>([
  ['source must be', () => client.put(untyped(5))],
  ['source must be', () => client.put(untyped({ a: 1 }))],
  ['source must be', () => client.put(untyped(Promise.resolve(bytes)))],
  ['a piece of source must be', () => client.put(untyped([1, 2, 3]))],
  ['a piece of source must be', () => client.put(Readable.from([{ id: 1 }]), { expect: digestBlob('row') })],
  ['source contains an unpaired surrogate', () => client.put('\ud83d')],
  ['a piece of source contains an unpaired surrogate', () => client.put(['a\ud83d'])],
  ['source decodes its bytes as latin1', () => client.put(decoded(bytes, 'latin1'))],
  ['a piece of source contains U+FFFD', () => client.put(decoded(Buffer.from('né!', 'latin1'), 'utf8'))],
  ['expect must be', () => client.put(bytes, { expect: 'hello' })],
  ['digest must be', () => client.bytes(untyped(undefined))],
  ['digest.hash must be', () => client.bytes(JSON.parse(JSON.stringify(digest)))],
  ['digest.size must be', () => client.bytes(untyped({ hash: digest.hash, size: '5' }))],
  ['hashes must be an array', () => client.stat(untyped(digest.hash))],
  ['hashes[1] must have 32 bytes', () => client.delete([digest, untyped(bytes)])],
  ['items[0].open must be', () => client.putMany([untyped({ digest, bytes })])],
  ['items[0].digest must be', () => client.putMany([{ digest: untyped(formatHash(digest.hash)), open: () => bytes }])],
  ['blobs[0].bytes must be', () => client.putSmall([{ digest, bytes: untyped([1]) }])],
  ['content must be', () => files.upload('wrong', untyped({ bytes }))],
  ['path must not be empty', () => client.putFile('')],
  ['not a regular file', () => client.putFile('.')],
  ['a piece of content must be', () => files.uploadStream('wrong', 1, untyped([1]))],
  ['name must be', () => files.upload(untyped(bytes), 'wrong')],
  ['files[0].content must be', () => files.uploadBatch([untyped({ name: 'wrong' })])],
  ['a piece of files[0].content must be', () => files.uploadBatch([{ name: 'wrong', content: untyped([1]) }])],
  ['fileId must be', () => files.info(untyped({ file_id: 'f_0' }))],
  ['file must be', () => files.download(untyped({ file_id: 'f_0' }))],
  ['records[0] must be', async () => (await client.streams()).append('wrong', [untyped({ data: bytes })])],
  ['a record must be', async () => (await client.streams()).publish('wrong', [untyped(5)])],
  ['key must be', async () => (await client.streams()).append(untyped({}), [bytes])],
  ['a block must be', async () => (await client.blocks()).append(2, [untyped(5)])],
  ['blocks must be', async () => (await client.blocks()).append(2, untyped(bytes))],
])('rejects with "%s"', async (says, call) => {
  await expect(call()).rejects.toMatchObject({ code: 'invalid_argument', message: expect.stringContaining(says) });
  expect(await files.find('wrong')).toBeUndefined();
});

describe.each([
  ['end', { start: 0, end: 4 }],
  ['offset', { offset: 7, length: 5 }],
])('a range with %s', (name, range) => {
  it.each<[string, (range: never) => Promise<unknown>]>([
    ['bytes', (range) => client.bytes(digest, range)],
    ['slice', (range) => buffer(client.slice(digest, range))],
    ['getFile', (range) => buffer(client.getFile(digest, range))],
    ['a tree', async (range) => buffer((await client.tree(await uploadTree(client, { a: 'b' }))).read('a', range))],
    ['a file', (range) => files.download('any', range)],
    ['a file in browsers', (range) => new browser.FileClient({ addresses: [served.url] }).download('any', range)],
  ])('is refused for %s', async (_, read) => {
    const refusal = {
      code: 'invalid_argument',
      subject: { id: name },
      message: expect.stringContaining('start, length'),
    };
    await expect(read(untyped(range))).rejects.toMatchObject(refusal);
  });
});

it('reads a range that has other spellings beside the right ones, and cuts only that of a file short', async () => {
  const { digest } = await client.put('hello, world');
  expect(await text(client.get(digest, untyped({ start: 7, length: 2, offset: 7, end: 9 })))).toBe('wo');
  await expect(client.bytes(digest, { start: 7, length: 6 })).rejects.toMatchObject({ code: 'out_of_range' });
  await files.upload('short', 'hello, world');
  expect(String(await files.download('short', { start: 7, length: 6 }))).toBe('world');
  await expect(files.download('short', { start: 12 })).rejects.toMatchObject({ code: 'out_of_range' });
});

it.each([
  ['Node', FileClient],
  ['browsers', browser.FileClient],
])("takes a file's name for its id in %s", async (platform, Client) => {
  const named: Omit<browser.FileClient, 'downloadStream' | 'resume'> = new Client({ addresses: [served.url] });
  const name = `by name/${platform}`;
  await named.upload(name, 'one');
  const { file_id } = await named.upload(name, 'two');
  expect(await named.info(name)).toEqual(await named.info(file_id));
  expect(await text(files.downloadAll(name))).toBe('two');
  expect(Buffer.from(await named.download(name, { version: 1, start: 1 })).toString()).toBe('ne');
  expect(await named.digest(name)).toBe(formatHash(digestBlob('two').hash));
  expect(await named.restore(name, 1)).toMatchObject({ version: 3 });
  for await (const _ of named.prune(name, { last: 2 }));
  expect(await named.versions(name)).toMatchObject({ total: 2 });
  expect(await named.rename(name, `${name}.old`)).toMatchObject({ file_id });
  await expect(named.delete(name)).rejects.toMatchObject({ code: 'not_found' });
  await named.delete(`${name}.old`);
  await expect(named.info(file_id)).rejects.toMatchObject({ code: 'not_found' });
  named.close();
});

it('does not store a non-Blob as an empty file in browsers', async () => {
  const clients = { blobs: browser.connect(served.url), files: new browser.FileClient({ addresses: [served.url] }) };
  const errors: unknown[] = [];
  await browser.storeFiles(clients, [{ name: 'wrong', content: untyped('text') }], {
    onFile: (_, error) => errors.push(error?.code),
  });
  expect([errors, await files.find('wrong')]).toEqual([['invalid_argument'], undefined]);
});

it('rejects a consumed stream instead of storing it as empty', async () => {
  const stream = Readable.from([Buffer.from('read twice')]);
  await client.put(stream);
  await expect(client.put(stream)).rejects.toMatchObject({ code: 'invalid_argument' });
  await expect(files.uploadBatch([{ name: 'twice', content: stream }])).rejects.toMatchObject({
    code: 'invalid_argument',
  });
});

it('never stores a non-empty file that reports size 0 as empty', async () => {
  // Only Linux has this file. Other systems reject it as missing.
  await expect(files.uploadFile('version', '/proc/version')).rejects.toMatchObject({ code: 'invalid_argument' });
});
