// Shared helpers of the blob store suite: opening a store, its declared capabilities, and misbehaving sources.

import { expect, it } from 'vitest';
import { type BlobHash, type Digest, hashesEqual, hashHex, toHash } from '../../src/base/digest.js';
import { CairnError, type ErrorCode, errorCode } from '../../src/base/errors.js';
import { storeLimits } from '../../src/base/limits/store.js';
import type { BlobHandle, BlobStore, Durability } from '../../src/base/store/blob-store.js';
import { compressibleBytes } from '../support/content/converted-blobs.js';
import { seededRandom } from '../support/simulation/random.js';

export interface OpenedStore {
  readonly store: BlobStore;
  /** Closes the store and reopens its data. The previous store must not be used afterwards. */
  reopen?(): Promise<BlobStore>;
  /** Closes the latest store, which may already be closed, and deletes its data. */
  close(): Promise<void>;
}

/** The ways in which implementations may differ. All other behaviour must be identical. */
export interface StoreSupports {
  /** The durability that an acknowledged write reports. */
  readonly durability: Durability;
  /** A blob larger than `packedBlobBytesMax` has a file of its own, which `localPath` names. */
  readonly localPath: boolean;
  /** A stalled write with an expected digest completes when another writer commits that digest. */
  readonly completesOvertaken: boolean;
  /** Of concurrent writers of one digest, all but the one that committed get `existed`. */
  readonly existedInRaces: boolean;
  /** A write that failed with `canceled` never commits afterwards. Over a network it might. */
  readonly cancelIsFinal: boolean;
  /** An open handle stays readable after its blob is deleted. */
  readonly readsAfterDelete: boolean;
  /** A source's error is rethrown as is. Otherwise it becomes the cause of a `CairnError`, unless it is one. */
  readonly sourceErrorsAsTheyAre: boolean;
  /** The store ignores `collectable`, and treats all blobs as standalone. */
  readonly allStandalone?: boolean;
  /** `usage` is exact. Otherwise it is not tested. */
  readonly usage: boolean;
}

export interface StoreUnderTest extends StoreSupports {
  readonly name: string;
  readonly open: () => Promise<OpenedStore>;
  readonly emptied: EmptiedStore;
}

/**
 * Declares a test on an empty store. The previous test's store is emptied and reused, unless that test closed it or
 * failed.
 */
export function itOn(subject: StoreUnderTest, name: string, body: (opened: OpenedStore) => Promise<void>): void {
  it(name, async () => {
    const opened = await subject.emptied.take();
    try {
      await body(opened);
      await subject.emptied.giveBack(opened);
    } catch (error) {
      await opened.close();
      throw error;
    }
  });
}

/** Opening a store takes longer than most tests. */
export class EmptiedStore {
  #idle: OpenedStore | undefined;

  constructor(private readonly open: () => Promise<OpenedStore>) {}

  async take(): Promise<OpenedStore> {
    const opened = this.#idle ?? (await this.open());
    this.#idle = undefined;
    return opened;
  }

  async giveBack(opened: OpenedStore): Promise<void> {
    const { store } = opened;
    if ((await codeOf(store.list({ limit: 1 }))) === 'unavailable') return opened.close();
    const hashes = (await listAll(store)).map((hex) => toHash(Buffer.from(hex, 'hex')));
    expect(await store.delete(hashes)).toEqual(hashes.map(() => true));
    expect(await listAll(store)).toEqual([]);
    this.#idle = opened;
  }

  async close(): Promise<void> {
    await this.#idle?.close();
  }
}

/** Runs on a dedicated store. */
export async function onStore(subject: StoreUnderTest, body: (opened: OpenedStore) => Promise<void>): Promise<void> {
  const opened = await subject.open();
  try {
    await body(opened);
  } finally {
    await opened.close();
  }
}

const blobs = new Map<string, Uint8Array>();

/** Deterministic, compressible bytes, unique to the size and salt. Returns a fresh copy each time. */
export function blobOf(size: number, salt = 0): Uint8Array {
  const key = `${size}/${salt}`;
  let bytes = blobs.get(key);
  if (bytes === undefined) {
    bytes = compressibleBytes(seededRandom(size * 31 + salt), size);
    if (size < 2 ** 20) blobs.set(key, bytes);
  }
  return bytes.slice();
}

const kib = 1024;

/** Sizes at the thresholds of the various stores. */
export const edgeSizes = [
  ...new Set([
    0,
    1,
    2,
    31,
    32,
    1023,
    1024,
    4096,
    63 * kib,
    storeLimits.blockBytes - 1,
    storeLimits.blockBytes,
    storeLimits.blockBytes + 1,
    65 * kib,
    storeLimits.packedBlobBytesMax - 1,
    storeLimits.packedBlobBytesMax,
    storeLimits.packedBlobBytesMax + 1,
    2 * storeLimits.blockBytes - 1,
    2 * storeLimits.blockBytes,
    2 * storeLimits.blockBytes + 1,
    storeLimits.readBytesMax - 1,
    storeLimits.readBytesMax,
    storeLimits.readBytesMax + 1,
  ]),
].sort((a, b) => a - b);

export const largeSize = 3 * storeLimits.readBytesMax + 12_345;

/**
 * Asserts that large arrays are equal, without a huge diff. This and the helpers below compare first, since `expect` is
 * slow.
 */
export function expectSameBytes(actual: Uint8Array, want: Uint8Array): void {
  if (Buffer.compare(actual, want) === 0) return;
  expect(actual.length).toBe(want.length);
  expect.fail(`byte ${actual.findIndex((byte, i) => byte !== want[i])} differs`);
}

export function expectSameDigest(actual: Digest, want: Digest): void {
  if (actual.size === want.size && hashesEqual(actual.hash, want.hash)) return;
  expect(`${hashHex(actual.hash)}/${actual.size}`).toBe(`${hashHex(want.hash)}/${want.size}`);
}

/** The code an operation fails with; 'ok' when it does not. Anything but a `CairnError` counts as `internal`. */
export async function codeOf(operation: Promise<unknown>): Promise<ErrorCode | 'ok'> {
  try {
    await operation;
    return 'ok';
  } catch (error) {
    return errorCode(error);
  }
}

export async function openBlob(store: BlobStore, hash: BlobHash): Promise<BlobHandle> {
  return (await store.open(hash)) ?? expect.fail(`blob ${hashHex(hash)} is not there`);
}

export async function readAll(handle: BlobHandle, stepBytes: number = storeLimits.readBytesMax): Promise<Uint8Array> {
  const { size } = handle.digest;
  const whole = new Uint8Array(size);
  for (let start = 0; start < size; start += stepBytes) {
    const end = Math.min(size, start + stepBytes);
    const bytes = await handle.read({ start, end });
    if (bytes.length !== end - start) expect.fail(`${bytes.length} bytes came from ${start} to ${end}`);
    whole.set(bytes, start);
  }
  return whole;
}

export async function expectBlob(store: BlobStore, digest: Digest, want: Uint8Array): Promise<void> {
  const [stat] = await store.stat([digest.hash]);
  if (stat?.size !== want.length) expect(stat).toEqual({ size: want.length });
  const handle = await openBlob(store, digest.hash);
  try {
    expectSameDigest(handle.digest, digest);
    expectSameBytes(await readAll(handle), want);
  } finally {
    await handle.close();
  }
}

/** Asserts that no operation can see the blob. */
export async function expectAbsent(store: BlobStore, ...digests: Digest[]): Promise<void> {
  const hashes = digests.map(({ hash }) => hash);
  expect(await store.stat(hashes)).toEqual(hashes.map(() => undefined));
  for (const hash of hashes) expect(await store.open(hash)).toBeUndefined();
  const listed = await listAll(store);
  for (const hash of hashes) expect(listed).not.toContain(hashHex(hash));
}

/** Hashes of all blobs, in the order listed. */
export async function listAll(store: BlobStore, limit = 1000): Promise<string[]> {
  const all: string[] = [];
  for (let after: BlobHash | undefined; ;) {
    const page = await store.list({ after, limit });
    expect(page.length).toBeLessThanOrEqual(limit);
    all.push(...page.map(({ hash }) => hashHex(hash)));
    if (page.length < limit) return all;
    after = page.at(-1)!.hash;
  }
}

export async function* piecesOf(pieces: Iterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  for (const piece of pieces) yield piece;
}

/**
 * Yields pieces in one buffer that is overwritten on the next read. It can be a `Buffer`, as from a file, whose `slice`
 * does not copy.
 */
export async function* reusedBuffer(
  bytes: Uint8Array,
  pieceBytes: number,
  kind: 'Uint8Array' | 'Buffer',
): AsyncGenerator<Uint8Array> {
  const buffer = kind === 'Buffer' ? Buffer.alloc(pieceBytes) : new Uint8Array(pieceBytes);
  for (let at = 0; at < bytes.length; at += pieceBytes) {
    const piece = bytes.subarray(at, at + pieceBytes);
    buffer.set(piece);
    yield buffer.subarray(0, piece.length);
    buffer.fill(0xdd);
    await new Promise((resolve) => setImmediate(resolve));
  }
}

/** Asserts that a write failed with its source's error. */
export async function expectSourceError(
  { sourceErrorsAsTheyAre }: StoreSupports,
  write: Promise<unknown>,
  error: Error,
): Promise<void> {
  const failure = await write.then(
    () => undefined,
    (reason: unknown) => reason,
  );
  if (sourceErrorsAsTheyAre || error instanceof CairnError) expect(failure).toBe(error);
  else expect(failure).toMatchObject({ name: 'CairnError', cause: error });
}

/** Some pieces, then this error. */
export async function* failingSource(pieces: Iterable<Uint8Array>, error: Error): AsyncGenerator<Uint8Array> {
  yield* pieces;
  throw error;
}

export interface StalledSource {
  readonly source: AsyncIterable<Uint8Array>;
  /** Resolves once the store is waiting on the stalled source. */
  readonly stalled: Promise<void>;
  /** Lets the source yield its remaining pieces. */
  release(): void;
}

/** Yields some pieces, stalls until `release`, then yields the rest. */
export function stalledSource(first: readonly Uint8Array[], rest: readonly Uint8Array[] = []): StalledSource {
  let reached = () => {};
  let release = () => {};
  const stalled = new Promise<void>((resolve) => {
    reached = resolve;
  });
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  async function* source() {
    yield* first;
    reached();
    await released;
    yield* rest;
  }
  return { source: source(), stalled, release };
}
