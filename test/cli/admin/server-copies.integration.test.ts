import { expect, it } from 'vitest';
import { formatHash } from '../../../src/base/digest.js';
import { storeLimits } from '../../../src/base/limits/store.js';
import { sourceAt, targetAt } from '../../../src/cli/admin/server-copies.js';
import type { CairnClient } from '../../../src/client/cairn-client.js';
import { digestBlob, hashBytes } from '../../../src/lib/blake3/hasher.js';
import type { ServerConfig } from '../../../src/server/config/config.js';
import { copyBlobs } from '../../../src/store/copy/copy-blobs.js';
import { MemoryObjectStore } from '../../support/bucket/memory-object-store.js';
import { compressibleBytes } from '../../support/content/converted-blobs.js';
import { blobFileOf, flipByte, flipWherever } from '../../support/disk/damage-blobs.js';
import { directoryWithAccounts, startTestServer } from '../../support/servers/tiers.js';
import { seededRandom } from '../../support/simulation/random.js';

const { signal } = new AbortController();
const large = compressibleBytes(seededRandom(1), 4_500_000);
const contents = [large, large.subarray(1000), large.subarray(0, 20_000), large.subarray(0, 200_000)];
const digests = contents.map((bytes) => digestBlob(bytes));

const start = async (settings: Partial<ServerConfig> = {}) => (await startTestServer(settings)).client();

async function collect(client: CairnClient, saveSpace: boolean): Promise<void> {
  for await (const _ of (await client.retention()).collect({ saveSpace }));
}

async function startSource(settings?: Partial<ServerConfig>): Promise<CairnClient> {
  const client = await start(settings);
  for (const bytes of contents) await client.put(bytes);
  await collect(client, true);
  return client;
}

/** Also checks that the copies survive a collection. */
async function copy(source: CairnClient, target: CairnClient): Promise<void> {
  const [from, to] = [await sourceAt(source, signal), await targetAt(target, signal)];
  const release = await (await target.retention()).holdParts();
  await copyBlobs({ from, to, collectable: undefined, onLost: () => expect.unreachable() }, digests).finally(release);
  await collect(target, false);
  for (const [at, digest] of digests.entries())
    expect(Buffer.compare(await target.bytes(digest), contents[at]!)).toBe(0);
}

it.each([true, false])('keeps the stored form into a bucket and back, with chunk sharing %s', async (chunkSharing) => {
  const source = await startSource({ chunkSharing });
  const bucket = { url: 's3://test', cacheBytesMax: 2 ** 24, objects: new MemoryObjectStore() };
  const [onBucket, onDisk] = [await start({ bucket, durability: 'disk' }), await start()];
  await copy(source, onBucket);
  await copy(onBucket, onDisk);
  const usage = await source.usage();
  expect(usage.storedBytes).toBeLessThan(large.length);
  expect([await onBucket.usage(), await onDisk.usage()]).toEqual([usage, usage]);
});

it.each(['disk', 'bucket'])('replaces a chunk with unnoticed damage on a %s, before a blob shares it', async (kind) => {
  const bytes = Buffer.from(seededRandom(2).bytes(2_500_000));
  const versions = [bytes, bytes.subarray(1000)];
  const objects = new MemoryObjectStore();
  const bucket = { url: 's3://test', cacheBytesMax: 2 ** 24, objects };
  const [source, server] = [
    await start(),
    await startTestServer(kind === 'disk' ? {} : { bucket, durability: 'disk' }),
  ];
  const target = server.client();
  for (const each of versions) await source.put(each);
  await collect(source, true);
  const [from, to] = [await sourceAt(source, signal), await targetAt(target, signal)];
  const release = await (await target.retention()).holdParts();
  const copyOne = (content: Uint8Array) =>
    copyBlobs({ from, to, collectable: undefined, onLost: () => expect.unreachable() }, [digestBlob(content)]);
  await copyOne(bytes);
  const victim = bytes.subarray(-100);
  for (const object of objects.objects.values()) {
    const at = Buffer.from(object).indexOf(victim);
    if (at >= 0) object[at]! ^= 1;
  }
  await flipWherever(server.data, victim);
  await copyOne(versions[1]!).finally(release);
  for (const each of versions) expect(each.equals(await target.bytes(digestBlob(each)))).toBe(true);
});

it('does not trust the manifest of a blob that the source has marked as damaged', async () => {
  const [source, target] = [await startSource(), await start()];
  const [copies, other] = [await source.copies(), digestBlob(new Uint8Array(large.length))];
  const { root } = (await copies.describe([digests[0]!]))[0]!.manifest!;
  await copies.writeChunked(other, root, undefined, { isTrusted: true });
  for await (const _ of (await source.scrub()).checkAll({ whole: true }));
  const [from, to] = [await sourceAt(source, signal), await targetAt(target, signal)];
  const release = await (await target.retention()).holdParts();
  const lost: unknown[] = [];
  await copyBlobs({ from, to, collectable: undefined, onLost: (blob) => lost.push(blob) }, [other]).finally(release);
  expect([lost, await target.stat([other.hash])]).toEqual([[other], [undefined]]);
});

it('writes plain blobs to a server that neither compresses nor shares, which refuses frames', async () => {
  const target = await start({ chunkSharing: false, compressionAtRest: false });
  await copy(await startSource(), target);
  expect(await target.usage()).toEqual({ blobs: 4, bytes: digests.reduce((sum, { size }) => sum + size, 0) });
  const writing = (await target.copies()).writeBatch([{ digest: digests[2]!, frames: [new Uint8Array(9)] }], undefined);
  await expect(writing).rejects.toMatchObject({ code: 'failed_precondition' });
});

it('sends the same frames with and without the fast path', async () => {
  const read = async (settings: Partial<ServerConfig>) => {
    const server = await startTestServer({ chunkSharing: false, ...settings });
    const client = server.client();
    for (const bytes of contents) await client.put(bytes);
    await collect(client, true);
    await flipByte((await blobFileOf(server.data, contents[1]!))!, 9);
    const absent = digestBlob(Buffer.from('absent'));
    const pieces = [absent, digests[1]!, digests[2]!, digests[3]!].map((digest) => ({ digest, start: 0 }));
    const found = await (await client.copies()).readFrames([
      ...pieces,
      { digest: digests[0]!, start: storeLimits.readBytesMax },
    ]);
    return found.map((piece) =>
      piece instanceof Error ? piece.code : piece?.map((frame) => formatHash(hashBytes(frame))),
    );
  };
  const general = await read({ fastPath: false });
  expect(general.map((piece) => (Array.isArray(piece) ? piece.length : piece))).toEqual([
    undefined,
    'corrupt',
    1,
    4,
    16,
  ]);
  expect(await read({ workers: 1 })).toEqual(general);
});

it('refuses requests that do not fit their blobs or the limits', async () => {
  const client = await startSource();
  const copies = await client.copies();
  const digest = digests[0]!;
  const other = digestBlob(new Uint8Array(digest.size));
  const { root } = (await copies.describe([digest]))[0]!.manifest!;
  const pieces = [0, 1, 2].map((index) => ({ digest, start: index * storeLimits.readBytesMax }));
  await expect(copies.readFrames(pieces)).rejects.toMatchObject({ code: 'invalid_argument' });
  await expect(copies.readFrames([{ digest, start: 1 }])).rejects.toMatchObject({ code: 'invalid_argument' });
  await expect(copies.writeChunked(other, root, undefined)).rejects.toMatchObject({ code: 'digest_mismatch' });
  await expect(copies.writeChunked(other, other.hash, undefined)).rejects.toMatchObject({ code: 'corrupt' });
  await expect(copies.writeStream(other, [], { isFrames: true })).rejects.toMatchObject({ code: 'digest_mismatch' });
  expect(await client.stat([other.hash])).toEqual([undefined]);
});

it('trusts a manifest only from an admin who says so, until a whole scrub', async () => {
  const { data, root, writer } = await directoryWithAccounts();
  const server = await startTestServer({ data });
  const admin = server.client(root);
  for (const bytes of contents) await admin.put(bytes);
  await collect(admin, true);
  const [ofAdmin, ofWriter] = [await admin.copies(), await server.client(writer).copies()];
  const manifest = (await ofAdmin.describe([digests[0]!]))[0]!.manifest!.root;
  const other = digestBlob(new Uint8Array(large.length));
  const isPresent = async () => (await admin.stat([other.hash]))[0] !== undefined;
  const refused = ofWriter.writeChunked(other, manifest, undefined, { isTrusted: true });
  await expect(refused).rejects.toMatchObject({ code: 'permission_denied' });
  await expect(ofAdmin.writeChunked(other, manifest, undefined)).rejects.toMatchObject({ code: 'digest_mismatch' });
  expect((await targetAt(server.client(writer), signal)).storeChunked).toBeUndefined();
  expect(await isPresent()).toBe(false);

  await ofAdmin.writeChunked(other, manifest, undefined, { isTrusted: true });
  expect(await isPresent()).toBe(true);
  for await (const _ of (await admin.scrub()).checkAll({ whole: true }));
  expect(await isPresent()).toBe(false);
});
