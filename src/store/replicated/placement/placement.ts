// The placement maps blobs to nodes. Blobs are partitioned by the leading bits of their hashes, so a partition is a
// contiguous range in listing order, and each partition names its replicas.
//
// A partition changes one node at a time. The new node is first `joining`: it receives every write and backfills the
// rest. It then replaces a replica, which is `leaving` until it has handed off any blob that only it has. So every
// acknowledged blob is always on a node that its partition names.

import { type BlobHash, hashesEqual, hashLength, toHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { refuseMoreReplicas } from '../../../base/store/replicas-min.js';
import { decodeJsonRow, encodeJsonRow } from '../../../meta/json-row.js';

export interface Partition {
  /** Node ids. A write quorum is a majority of these. */
  readonly replicas: readonly string[];
  readonly joining: readonly string[];
  readonly leaving: readonly string[];
}

export interface Placement {
  /** There are 2^bits partitions. At most 16. */
  readonly bits: number;
  readonly partitions: readonly Partition[];
}

export const placementKey = 'cluster/placement';
/** The stored row calls the partitions by this name. */
const partitionsField = 'groups';

export function partitionOf({ bits }: Pick<Placement, 'bits'>, hash: BlobHash): number {
  return ((hash[0]! << 8) | hash[1]!) >> (16 - bits);
}

/** The last hash before the partition's range; undefined for the first partition. */
export function lastBefore({ bits }: Pick<Placement, 'bits'>, partition: number): BlobHash | undefined {
  if (partition === 0) return undefined;
  const hash = new Uint8Array(hashLength).fill(0xff);
  const before = (partition << (16 - bits)) - 1;
  hash[0] = before >> 8;
  hash[1] = before & 0xff;
  return toHash(hash);
}

/** The last hash of the partition that contains the successor of `hash`; undefined if that is the last partition. */
export function partitionEndAfter(
  placement: Pick<Placement, 'bits'>,
  hash: BlobHash | undefined,
): BlobHash | undefined {
  let next = hash === undefined ? 1 : partitionOf(placement, hash) + 1;
  if (hash !== undefined && hashesEqual(hash, lastBefore(placement, next)!)) next++;
  return next < 2 ** placement.bits ? lastBefore(placement, next) : undefined;
}

/** The size of a quorum: how many replicas must have a blob durably before its write is acknowledged. */
export function majority({ replicas }: Pick<Partition, 'replicas'>): number {
  return Math.floor(replicas.length / 2) + 1;
}

/** The quorum for a writer that may ask for more than a majority. `failed_precondition` if there are fewer replicas. */
export function quorumSize(
  partition: Pick<Partition, 'replicas'>,
  wanted: { readonly copiesMin?: number | undefined },
): number {
  refuseMoreReplicas(partition.replicas.length, wanted);
  return Math.max(majority(partition), wanted.copiesMin ?? 0);
}

/** Dictionary-encodes the node ids and the distinct partitions, since many partitions have the same nodes. */
export function encodePlacement({ bits, partitions }: Placement): Uint8Array {
  const nodes = new Map<string, number>();
  const kinds = new Map<string, number>();
  const numbered = (map: Map<string, number>, name: string) => map.getOrInsert(name, map.size);
  const partitionKinds = partitions.map(({ replicas, joining, leaving }) => {
    const numbers = [replicas, joining, leaving].map((names) => names.map((name) => numbered(nodes, name)));
    return numbered(kinds, JSON.stringify(numbers));
  });
  const row = { version: 1, bits, nodes: [...nodes.keys()], kinds: [...kinds.keys()].map((text) => JSON.parse(text)) };
  return encodeJsonRow({ ...row, [partitionsField]: partitionKinds });
}

/** Throws `corrupt` for an invalid row. */
export function decodePlacement(value: Uint8Array): Placement {
  const row = decodeJsonRow(value) as {
    readonly version: number;
    readonly bits: number;
    readonly nodes: readonly string[];
    /** Replicas, joining and leaving nodes. */
    readonly kinds: readonly (readonly [number[], number[], number[]])[];
    readonly [partitionsField]: readonly number[];
  };
  if (row.version !== 1 || row[partitionsField].length !== 2 ** row.bits) {
    throw new CairnError('corrupt', 'cannot decode the placement of replicas');
  }
  const named = (numbers: readonly number[]) => numbers.map((number) => row.nodes[number]!);
  const kinds = row.kinds.map(([replicas, joining, leaving]) => ({
    replicas: named(replicas),
    joining: named(joining),
    leaving: named(leaving),
  }));
  return { bits: row.bits, partitions: row[partitionsField].map((kind) => kinds[kind]!) };
}
