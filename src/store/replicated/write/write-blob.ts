// Chooses how to replicate one blob. A blob with a known digest, or one small enough to buffer, is sent to all replicas
// concurrently. The partition of any other stream is known only after its last byte, so this node stages it locally and
// then copies it to the replicas. If this node's disk is nearly full, another node stages it.

import { interruptible, throwIfCanceled } from '../../../base/async/interruptible.js';
import { concatBytes } from '../../../base/bytes.js';
import { toDigest } from '../../../base/digest.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { storeLimits } from '../../../base/limits/store.js';
import { blobPieces } from '../../../base/store/blob-pieces.js';
import type { BlobSource, StatOptions, WriteOptions, WriteResult } from '../../../base/store/blob-store.js';
import { checkExpected, type ExpectedBlob } from '../../../base/store/expected-blob.js';
import { refuseMoreReplicas } from '../../../base/store/replicas-min.js';
import { digestBlob } from '../../../lib/blake3/hasher.js';
import { throwIfCutOff } from '../placement/cluster-map.js';
import { partitionAt } from '../quorum/replica-set.js';
import { findOnQuorum } from '../read/find-replicas.js';
import { SharedSource } from './shared-source.js';
import {
  type QuorumWriteDeps,
  type ReplicaWriter,
  type WriterFor,
  writeManyQuorum,
  writeQuorum,
} from './write-quorum.js';

/** A node forwards an upload without a digest to another node if storing it would leave less free space than this. */
const spoolFreeBytesMin = 64 * 1024 * 1024;

export async function writeBlob(
  deps: QuorumWriteDeps,
  source: BlobSource,
  options: WriteOptions,
): Promise<WriteResult> {
  const { expect, signal } = options;
  throwIfCanceled(signal);
  if (source instanceof Uint8Array) return writeBytes(deps, source, options);
  if (options.isFrames) return writeStream(deps, source, options);
  if (expect?.size === undefined || expect.size > storeLimits.packedBlobBytesMax) {
    // Check for an existing blob first. For a small blob the check would cost as much as the write.
    const present = expect && (await findPresent(deps, expect, options));
    if (present !== undefined) return present;
    // Replicas need the full digest, including the size.
    if (expect?.size !== undefined) return writeStream(deps, source, options);
  }
  const start = await readStart(source, storeLimits.packedBlobBytesMax, signal);
  if (start.isWhole) return writeBytes(deps, start.bytes, options);
  return stageAndReplicate(deps, start, options).finally(() => start.close());
}

async function writeBytes(deps: QuorumWriteDeps, bytes: Uint8Array, options: WriteOptions): Promise<WriteResult> {
  const { expect, collectable, isValue } = options;
  const digest = digestBlob(bytes);
  checkExpected(expect, digest);
  options.onVerified?.(digest);
  const { map, nodes } = deps;
  // Every store has the empty blob.
  if (digest.size === 0) return nodes.call(map.self, (store) => store.write(bytes));
  if (digest.size <= storeLimits.packedBlobBytesMax) {
    const [result] = await writeManyQuorum(deps, [{ digest, bytes }], { ...options, areVerified: true });
    if (result instanceof CairnError) throw result;
    return result!;
  }
  return writeQuorum(
    deps,
    digest.hash,
    { lateBytes: digest.size, ...options },
    () => (store, stopped) => store.write(bytes, { expect: digest, collectable, isValue, signal: stopped }),
  );
}

async function findPresent(
  deps: QuorumWriteDeps,
  expect: ExpectedBlob,
  { collectable, copiesMin }: WriteOptions,
): Promise<WriteResult | undefined> {
  const reliance: StatOptions = {
    intent: collectable ? 'hold' : 'keep',
    copiesMin,
    precedesWrite: true,
    verifies: true,
  };
  const [present] = await findOnQuorum(deps, [expect.hash], reliance).catch(() => []);
  if (present === undefined) return undefined;
  const digest = toDigest(expect.hash, present.size);
  checkExpected(expect, digest);
  return { digest, existed: true, durability: 'disk' };
}

async function writeStream(
  deps: QuorumWriteDeps,
  source: AsyncIterable<Uint8Array>,
  options: WriteOptions,
): Promise<WriteResult> {
  const { expect, collectable, isValue, isFrames } = options;
  const { hash } = expect!;
  const shared = new SharedSource(source, deps.clock, deps.nodes.lag);
  try {
    const writerFor: WriterFor = (targets, isQuorum) => {
      const readers = shared.readers(targets, isQuorum);
      return async (store, stopped, nodeId) => {
        const { pieces, left, leave } = readers.get(nodeId)!;
        try {
          return await store.write(pieces, {
            expect,
            collectable,
            isValue,
            isFrames,
            signal: AbortSignal.any([stopped, left]),
          });
        } catch (error) {
          // `tooSlow` makes `NodeStores` back off the stalled node.
          if (left.aborted) throw left.reason;
          // The failure is not the node's fault.
          if (shared.failure !== undefined) {
            throw new CairnError('canceled', 'the source stream failed', { cause: error });
          }
          throw error;
        } finally {
          // An unreachable node never starts reading, so it has to leave explicitly.
          leave();
        }
      };
    };
    return await writeQuorum(deps, hash, { ...options, isLockstep: true }, writerFor);
  } catch (error) {
    throw shared.failure === undefined ? error : shared.failure.reason;
  } finally {
    shared.abandon();
  }
}

async function stageAndReplicate(
  deps: QuorumWriteDeps,
  source: LongStream,
  options: WriteOptions,
): Promise<WriteResult> {
  const { map, nodes } = deps;
  throwIfCutOff(map);
  const replicasCount = map.placement.partitions.reduce((most, { replicas }) => Math.max(most, replicas.length), 0);
  refuseMoreReplicas(replicasCount, options);
  const { expect, size, collectable, isValue, signal } = options;
  const isShort = ((await deps.freeBytes?.()) ?? Infinity) < (size ?? 0) + spoolFreeBytesMin;
  let holder = (isShort ? nearestWriter(deps) : undefined) ?? map.self;
  const take = (stream: AsyncIterable<Uint8Array>) =>
    nodes.call(holder, (store) => store.write(stream, { expect, size, collectable, isValue, signal }));
  const written = await take(source.read()!).catch((error: unknown) => {
    const stream = errorCode(error) === 'no_space' && holder === map.self ? source.read() : undefined;
    const other = stream && nearestWriter(deps);
    if (stream === undefined || other === undefined) throw error;
    holder = other;
    return take(stream);
  });
  options.onVerified?.(written.digest);
  return spreadBlob(deps, written, options, holder);
}

function nearestWriter({ map, nodes }: QuorumWriteDeps): string | undefined {
  const cost = (nodeId: string) => map.distance(nodeId) + (nodes.isBackedOff(nodeId) ? 8 : 0);
  const names = new Set(map.placement.partitions.flatMap(({ replicas }) => replicas));
  const able = [...names].filter((nodeId) => nodeId !== map.self && map.acceptsWrites(nodeId));
  return able.sort((a, b) => cost(a) - cost(b))[0];
}

/** Replicates a blob that is staged on `holder`, and then deletes the staged copy unless the holder is a replica. */
export async function spreadBlob(
  deps: QuorumWriteDeps,
  written: WriteResult,
  options: Pick<WriteOptions, 'collectable' | 'isValue' | 'copiesMin' | 'signal'>,
  holder = deps.map.self,
): Promise<WriteResult> {
  const { map, nodes } = deps;
  const { digest } = written;
  if (digest.size === 0) return written;
  // An open handle stays readable even if a concurrent write of the same blob deletes the staged copy.
  const handle = await nodes.call(holder, (store) => store.open(digest.hash));
  if (handle === undefined) {
    const present = await findPresent(deps, digest, options);
    if (present !== undefined) return present;
    throw new CairnError('conflict', 'the blob was deleted while it was being copied');
  }
  const copy: ReplicaWriter = async (store, stopped, nodeId) => {
    const isHere = nodeId === holder && (await store.stat([digest.hash]))[0] !== undefined;
    if (isHere) return written;
    return store.write(blobPieces(handle), {
      expect: digest,
      collectable: options.collectable,
      isValue: options.isValue,
      signal: stopped,
    });
  };
  const result = await writeQuorum(deps, digest.hash, options, () => copy).finally(() => handle.close());
  // Only now: until the replicas had the blob, the staged copy may have been the only one.
  const { replicas, joining } = partitionAt(map, digest.hash).partition;
  if (![...replicas, ...joining].includes(holder)) {
    await nodes.call(holder, (store) => store.delete([digest.hash]));
  }
  return result;
}

type StreamStart = { readonly isWhole: true; readonly bytes: Uint8Array } | LongStream;

interface LongStream {
  readonly isWhole: false;
  /** The stream from its first byte. Undefined once a reader has consumed more than the buffered start. */
  read(): AsyncIterable<Uint8Array> | undefined;
  /** Must always be called. Does not wait for a stalled source. */
  close(): void;
}

/** Buffers the stream until it ends or exceeds `bytesMax` bytes. */
async function readStart(
  source: AsyncIterable<Uint8Array>,
  bytesMax: number,
  signal: AbortSignal | undefined,
): Promise<StreamStart> {
  const rest = interruptible(source, signal);
  const pieces: Uint8Array[] = [];
  let length = 0;
  for (let next = await rest.next(); !next.done; next = await rest.next()) {
    // Copy the piece: `slice` would share the memory of a `Buffer`.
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
