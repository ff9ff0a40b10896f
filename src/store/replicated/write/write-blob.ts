// Writes one blob to all nodes that should have it, whatever is known of it beforehand. What has a digest, or is short enough to be held
// in memory, goes to all at once. Of another stream only the last byte tells where it belongs, so this node takes it in first, and the
// others copy it. While this node's disk is nearly full, another node takes it in.

import { interruptible, refuseWhenCanceled } from '../../../base/async/interruptible.js';
import { blobPieces } from '../../../base/blob-pieces.js';
import type { BlobSource, StatOptions, WriteOptions, WriteResult } from '../../../base/blob-store.js';
import { concatBytes } from '../../../base/bytes.js';
import { toDigest } from '../../../base/digest.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { checkExpected, type ExpectedBlob } from '../../../base/expected-blob.js';
import { limits } from '../../../base/limits.js';
import { refuseMoreReplicas } from '../../../base/replicas-min.js';
import { digestBlob } from '../../../lib/blake3/hasher.js';
import { refuseWhenCutOff } from '../placement/cluster-map.js';
import { groupAt } from '../quorum/replica-set.js';
import { findOnMost } from '../read/find-replicas.js';
import { SharedSource } from './shared-source.js';
import { type WriteCopiesDeps, type WriteCopy, writeCopies, writeManyCopies } from './write-quorum.js';

export async function writeBlob(
  deps: WriteCopiesDeps,
  source: BlobSource,
  options: WriteOptions,
): Promise<WriteResult> {
  const { expect, signal } = options;
  refuseWhenCanceled(signal);
  if (source instanceof Uint8Array) return writeBytes(deps, source, options);
  if (expect?.size === undefined || expect.size > limits.packedBlobBytesMax) {
    // To ask for a small one would cost as much as to send it.
    const present = expect && (await findPresent(deps, expect, options));
    if (present !== undefined) return present;
    // Nodes are sent a blob by its whole digest.
    if (expect?.size !== undefined) return writeStream(deps, source, options);
  }
  const start = await readStart(source, limits.packedBlobBytesMax, signal);
  if (start.isWhole) return writeBytes(deps, start.bytes, options);
  return writeUnnamed(deps, start, options).finally(() => start.close());
}

async function writeBytes(deps: WriteCopiesDeps, bytes: Uint8Array, options: WriteOptions): Promise<WriteResult> {
  const { expect, collectable } = options;
  const digest = digestBlob(bytes);
  checkExpected(expect, digest);
  const { map, nodes } = deps;
  // Every store has the empty blob.
  if (digest.size === 0) return nodes.ask(map.self, (store) => store.write(bytes));
  if (digest.size <= limits.packedBlobBytesMax) {
    const [answer] = await writeManyCopies(deps, [{ digest, bytes }], options);
    if (answer instanceof CairnError) throw answer;
    return answer!;
  }
  return writeCopies(
    deps,
    digest.hash,
    options,
    () => (store, stopped) => store.write(bytes, { expect: digest, collectable, signal: stopped }),
  );
}

async function findPresent(
  deps: WriteCopiesDeps,
  expect: ExpectedBlob,
  { collectable, copiesMin }: WriteOptions,
): Promise<WriteResult | undefined> {
  const reliance: StatOptions = { intent: collectable ? 'hold' : 'keep', copiesMin };
  const [present] = await findOnMost(deps, [expect.hash], reliance).catch(() => []);
  if (present === undefined) return undefined;
  const digest = toDigest(expect.hash, present.size);
  checkExpected(expect, digest);
  return { digest, existed: true, durability: 'disk' };
}

async function writeStream(
  deps: WriteCopiesDeps,
  source: AsyncIterable<Uint8Array>,
  options: WriteOptions,
): Promise<WriteResult> {
  const { expect, collectable } = options;
  const { hash } = expect!;
  const shared = new SharedSource(source, deps.clock);
  try {
    const writerFor = (targets: readonly string[]): WriteCopy => {
      const readers = new Map(targets.map((nodeId) => [nodeId, shared.reader()]));
      return async (store, stopped, nodeId) => {
        const { pieces, left, leave } = readers.get(nodeId)!;
        try {
          return await store.write(pieces, { expect, collectable, signal: AbortSignal.any([stopped, left]) });
        } catch (error) {
          // A node that hangs is left alone for a while.
          if (left.aborted) throw left.reason;
          // The node is not to blame.
          if (shared.failure !== undefined) {
            throw new CairnError('canceled', 'the source has failed', { cause: error });
          }
          throw error;
        } finally {
          // A node that cannot be reached has not asked for anything.
          leave();
        }
      };
    };
    return await writeCopies(deps, hash, { ...options, isLast: true }, writerFor);
  } catch (error) {
    throw shared.failure === undefined ? error : shared.failure.reason;
  } finally {
    shared.abandon();
  }
}

async function writeUnnamed(deps: WriteCopiesDeps, source: LongStream, options: WriteOptions): Promise<WriteResult> {
  const { map, nodes } = deps;
  refuseWhenCutOff(map);
  const replicasCount = map.placement.groups.reduce((most, { replicas }) => Math.max(most, replicas.length), 0);
  refuseMoreReplicas(replicasCount, options);
  const { expect, size, collectable, signal } = options;
  // The check is for nodes of release 0.2.0, which cannot take a stream in for another.
  const standIn = () => (map.recordsDeletions ? nearestWriter(deps) : undefined);
  const isShort = ((await deps.freeBytes?.()) ?? Infinity) < (size ?? 0) + limits.takeInFreeBytesMin;
  let holder = (isShort ? standIn() : undefined) ?? map.self;
  const take = (stream: AsyncIterable<Uint8Array>) =>
    nodes.ask(holder, (store) => store.write(stream, { expect, collectable, signal }));
  const written = await take(source.read()!).catch((error: unknown) => {
    const stream = errorCode(error) === 'no_space' && holder === map.self ? source.read() : undefined;
    const other = stream && standIn();
    if (stream === undefined || other === undefined) throw error;
    holder = other;
    return take(stream);
  });
  return spreadBlob(deps, written, options, holder);
}

function nearestWriter({ map, nodes }: WriteCopiesDeps): string | undefined {
  const cost = (nodeId: string) => map.distance(nodeId) + (nodes.isResting(nodeId) ? 8 : 0);
  const names = new Set(map.placement.groups.flatMap(({ replicas }) => replicas));
  const able = [...names].filter((nodeId) => nodeId !== map.self && map.takesWrites(nodeId));
  return able.sort((a, b) => cost(a) - cost(b))[0];
}

/** Copies a blob that `holder` has taken in to all that should have it. Unless the holder is one of them, its copy is then deleted. */
export async function spreadBlob(
  deps: WriteCopiesDeps,
  written: WriteResult,
  options: Pick<WriteOptions, 'collectable' | 'copiesMin' | 'signal'>,
  holder = deps.map.self,
): Promise<WriteResult> {
  const { map, nodes } = deps;
  const { digest } = written;
  if (digest.size === 0) return written;
  // While it is open it can be read, even if another write of the same bytes has ended, and has it deleted here.
  const handle = await nodes.ask(holder, (store) => store.open(digest.hash));
  if (handle === undefined) {
    const present = await findPresent(deps, digest, options);
    if (present !== undefined) return present;
    throw new CairnError('conflict', 'the blob was deleted while it was being copied');
  }
  const copy: WriteCopy = async (store, stopped, nodeId) => {
    const isHere = nodeId === holder && (await store.stat([digest.hash]))[0] !== undefined;
    if (isHere) return written;
    return store.write(blobPieces(handle), { expect: digest, collectable: options.collectable, signal: stopped });
  };
  const answer = await writeCopies(deps, digest.hash, options, () => copy).finally(() => handle.close());
  // Only now: until others have it, this may be its only copy.
  const { replicas, joining } = groupAt(map, digest.hash).group;
  if (![...replicas, ...joining].includes(holder)) {
    await nodes.ask(holder, (store) => store.delete([digest.hash]));
  }
  return answer;
}

type StreamStart = { readonly isWhole: true; readonly bytes: Uint8Array } | LongStream;

interface LongStream {
  readonly isWhole: false;
  /** All of the stream, from its first byte on. Undefined once a reader has gone beyond the start that is in memory. */
  read(): AsyncIterable<Uint8Array> | undefined;
  /** Must be called in the end. Does not wait for a source that stalls. */
  close(): void;
}

/** Reads until the end, or until there are more than `bytesMax` bytes. */
async function readStart(
  source: AsyncIterable<Uint8Array>,
  bytesMax: number,
  signal: AbortSignal | undefined,
): Promise<StreamStart> {
  const rest = interruptible(source, signal);
  const pieces: Uint8Array[] = [];
  let length = 0;
  for (let next = await rest.next(); !next.done; next = await rest.next()) {
    // Not by `slice`, which shares memory when the piece is a `Buffer`.
    pieces.push(new Uint8Array(next.value));
    length += next.value.length;
    if (length > bytesMax) return longStream(pieces, rest);
  }
  return { isWhole: true, bytes: concatBytes(pieces) };
}

function longStream(pieces: readonly Uint8Array[], rest: AsyncGenerator<Uint8Array>): LongStream {
  let isBeyondStart = false;
  async function* joined(): AsyncGenerator<Uint8Array> {
    yield* pieces;
    isBeyondStart = true;
    yield* rest;
  }
  return {
    isWhole: false,
    read: () => (isBeyondStart ? undefined : joined()),
    close: () => void rest.return(undefined).catch(() => {}),
  };
}
