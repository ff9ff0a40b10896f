// Where copies lie. Blobs are in groups by the first bits of their hashes, and each group names the nodes that keep its blobs. So a
// group is a range of hashes in the order in which stores list them.
//
// A group changes one node at a time. The node that comes is `joining` first: it gets every write, and fetches what there is.
// Then it takes the place of another, which is `leaving` until it has made sure that nothing was left with it alone. So at every
// moment each blob whose write was answered is found among the nodes that its group names.

import { type BlobHash, hashesEqual, hashLength, toHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { refuseMoreReplicas } from '../../../base/replicas-min.js';
import { decodeJsonRow, encodeJsonRow } from '../../../meta/json-row.js';

export interface PlacementGroup {
  /** Names of nodes. A write counts when a majority of these has it. */
  readonly replicas: readonly string[];
  readonly joining: readonly string[];
  readonly leaving: readonly string[];
}

export interface Placement {
  /** There are 2 to the power of this many groups; at most 16. */
  readonly bits: number;
  readonly groups: readonly PlacementGroup[];
}

export const placementKey = 'cluster/placement';

/** The index of the group that a blob belongs to. */
export function partitionOf({ bits }: Pick<Placement, 'bits'>, hash: BlobHash): number {
  return ((hash[0]! << 8) | hash[1]!) >> (16 - bits);
}

/** The last hash that sorts before all of a group's; undefined for the first group. */
export function lastBefore({ bits }: Pick<Placement, 'bits'>, group: number): BlobHash | undefined {
  if (group === 0) return undefined;
  const hash = new Uint8Array(hashLength).fill(0xff);
  const before = (group << (16 - bits)) - 1;
  hash[0] = before >> 8;
  hash[1] = before & 0xff;
  return toHash(hash);
}

/** The last hash of the group in which those behind `hash` begin; undefined for the last group. */
export function endBehind(placement: Pick<Placement, 'bits'>, hash: BlobHash | undefined): BlobHash | undefined {
  let next = hash === undefined ? 1 : partitionOf(placement, hash) + 1;
  if (hash !== undefined && hashesEqual(hash, lastBefore(placement, next)!)) next++;
  return next < 2 ** placement.bits ? lastBefore(placement, next) : undefined;
}

/** How many copies of a blob must be durable before its write is answered. */
export function majority({ replicas }: Pick<PlacementGroup, 'replicas'>): number {
  return Math.floor(replicas.length / 2) + 1;
}

/** The same for a writer who wants more. `failed_precondition` when the group has fewer replicas. */
export function copiesNeeded(
  group: Pick<PlacementGroup, 'replicas'>,
  wanted: { readonly copiesMin?: number | undefined },
): number {
  refuseMoreReplicas(group.replicas.length, wanted);
  return Math.max(majority(group), wanted.copiesMin ?? 0);
}

/** Names are written once, and so is each distinct group: neighbours often have the same nodes. */
export function encodePlacement({ bits, groups }: Placement): Uint8Array {
  const nodes = new Map<string, number>();
  const kinds = new Map<string, number>();
  const numbered = (map: Map<string, number>, name: string) => {
    const number = map.get(name) ?? map.size;
    map.set(name, number);
    return number;
  };
  const groupKinds = groups.map(({ replicas, joining, leaving }) => {
    const numbers = [replicas, joining, leaving].map((names) => names.map((name) => numbered(nodes, name)));
    return numbered(kinds, JSON.stringify(numbers));
  });
  const row = { version: 1, bits, nodes: [...nodes.keys()], kinds: [...kinds.keys()].map((text) => JSON.parse(text)) };
  return encodeJsonRow({ ...row, groups: groupKinds });
}

/** `corrupt` for bytes that `encodePlacement` did not make. */
export function decodePlacement(value: Uint8Array): Placement {
  const row = decodeJsonRow(value) as {
    readonly version: number;
    readonly bits: number;
    readonly nodes: readonly string[];
    /** Replicas, joining and leaving nodes. */
    readonly kinds: readonly (readonly [number[], number[], number[]])[];
    readonly groups: readonly number[];
  };
  if (row.version !== 1 || row.groups.length !== 2 ** row.bits) {
    throw new CairnError('corrupt', 'the placement of copies cannot be read');
  }
  const named = (numbers: readonly number[]) => numbers.map((number) => row.nodes[number]!);
  const kinds = row.kinds.map(([replicas, joining, leaving]) => ({
    replicas: named(replicas),
    joining: named(joining),
    leaving: named(leaving),
  }));
  return { bits: row.bits, groups: row.groups.map((kind) => kinds[kind]!) };
}
