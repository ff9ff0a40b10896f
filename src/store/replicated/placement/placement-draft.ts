// A mutable placement for one step of the algorithm. It tracks the nodes' load and chooses a partition's next node.

import { majority, type Partition } from './placement.js';
import { type DataNode, type PlacementTarget, takesReplicas } from './placement-target.js';
import { draw, nameSeed } from './rendezvous.js';
import { urgencyToReplace } from './settle-partition.js';

/** A node gets at most this multiple of its share for zone spread, or a new zone's first node would get everything. */
const overloadMax = 2;

export interface DraftNode extends DataNode {
  readonly seed: number;
  /** The number of partitions that the node has or is backfilling, except those in which it is being replaced. */
  readonly partitions: number;
  readonly backfills: number;
}

type Counted = { -readonly [Key in keyof DraftNode]: DraftNode[Key] };

export class PlacementDraft {
  /** In a pseudo-random order that is independent of zones and of when nodes joined. */
  readonly holders: readonly DraftNode[];
  readonly #partitions: Partition[];
  readonly #byName: ReadonlyMap<string, Counted>;
  /** The replicas of each partition once the current moves have finished. */
  readonly #seats: (readonly Counted[])[];
  readonly #replicationFactor: number;
  readonly #target: PlacementTarget;
  /** Partitions per unit of weight. */
  readonly #share: number;

  constructor(partitions: readonly Partition[], replicationFactor: number, target: PlacementTarget) {
    const holders = target.nodes.map((node) => ({ ...node, seed: nameSeed(node.nodeId), partitions: 0, backfills: 0 }));
    // The result must not depend on the input order, or on how the nodes are numbered.
    holders.sort((a, b) => a.seed - b.seed || (a.nodeId < b.nodeId ? -1 : 1));
    this.holders = holders;
    this.#byName = new Map(holders.map((holder) => [holder.nodeId, holder]));
    this.#replicationFactor = replicationFactor;
    this.#target = target;
    const weight = holders.reduce((sum, holder) => sum + (urgencyToReplace(holder) === 0 ? holder.weight : 0), 0);
    this.#share = (partitions.length * replicationFactor) / weight;
    this.#partitions = [...partitions];
    this.#seats = partitions.map((partition) => this.#seatsOf(partition));
    for (let index = 0; index < partitions.length; index++) this.#count(index, 1);
  }

  get partitions(): readonly Partition[] {
    return this.#partitions;
  }

  /** The partition's replicas once the current moves have finished. */
  seats(index: number): readonly DraftNode[] {
    return this.#seats[index]!;
  }

  /** The partition's current replicas; undefined for a node that is not registered. */
  replicas(index: number): readonly (DraftNode | undefined)[] {
    return this.#partitions[index]!.replicas.map((nodeId) => this.#byName.get(nodeId));
  }

  isBackfilling(index: number): boolean {
    return this.#partitions[index]!.joining.length > 0;
  }

  /** Whether the partition is being backfilled on a node that is running and has space. */
  isProgressing(index: number): boolean {
    return this.#partitions[index]!.joining.some((nodeId) => takesReplicas(this.#byName.get(nodeId)!));
  }

  /** Whether the node is a replica of the partition, or is joining or leaving it. */
  isNamed({ nodeId }: DraftNode, index: number): boolean {
    const { replicas, joining, leaving } = this.#partitions[index]!;
    return replicas.includes(nodeId) || joining.includes(nodeId) || leaving.includes(nodeId);
  }

  canBackfill(node: DraftNode): boolean {
    return takesReplicas(node) && node.backfills < this.#target.backfillsPerNodeMax;
  }

  /** Whether one more partition would exceed `overloadMax`. */
  isLoaded({ partitions, weight }: DraftNode): boolean {
    return partitions + 1 > Math.ceil(overloadMax * this.#share * weight);
  }

  /** Whether the replicas that are not lost have all of the partition's data between them. */
  canBeBackfilled(index: number): boolean {
    const partition = this.#partitions[index]!;
    const surviving = partition.replicas.filter((nodeId) => urgencyToReplace(this.#byName.get(nodeId)) < 2);
    return surviving.length >= majority(partition) || surviving.some((nodeId) => !this.#target.isStale(nodeId, index));
  }

  /**
   * Chooses the node that joins the `staying` replicas. Among nodes that are not overloaded it prefers the least used
   * zone, then a node below its share, and breaks ties by rendezvous hashing.
   */
  nextFor(index: number, staying: readonly DraftNode[], among = this.holders): DraftNode | undefined {
    let best: DraftNode | undefined;
    let least = { load: 0, neighbours: 0, excess: 0, drawn: 0 };
    for (const holder of among) {
      if (!this.canBackfill(holder) || this.isNamed(holder, index)) continue;
      const load = this.isLoaded(holder) ? 1 : 0;
      const neighbours = neighboursOf(holder, staying);
      const excess = Math.max(1, (holder.partitions + 1) / (this.#share * holder.weight));
      const order = load - least.load || neighbours - least.neighbours || excess - least.excess;
      if (best !== undefined && order > 0) continue;
      const drawn = draw(holder.seed, index, holder.weight);
      if (best !== undefined && order === 0 && drawn >= least.drawn) continue;
      best = holder;
      least = { load, neighbours, excess, drawn };
    }
    return best;
  }

  /** Starts a backfill on the node. If `instead` is given, the node will replace it. */
  join(index: number, { nodeId }: DraftNode, instead?: DraftNode): void {
    const partition = this.#partitions[index]!;
    const others = partition.replicas.filter((replica) => replica !== instead?.nodeId);
    const replicas = instead === undefined ? others : [...others, instead.nodeId];
    this.#change(index, { ...partition, replicas, joining: [nodeId] });
  }

  /** Makes the node a replica of an empty partition, without a backfill. */
  add(index: number, { nodeId }: DraftNode): void {
    const partition = this.#partitions[index]!;
    this.#change(index, { ...partition, replicas: [...partition.replicas, nodeId] });
  }

  #change(index: number, partition: Partition): void {
    this.#count(index, -1);
    this.#partitions[index] = partition;
    this.#seats[index] = this.#seatsOf(partition);
    this.#count(index, 1);
  }

  #seatsOf({ joining, replicas }: Partition): readonly Counted[] {
    const nodeIds = [...joining, ...replicas].slice(0, this.#replicationFactor);
    return nodeIds.map((nodeId) => this.#byName.get(nodeId)).filter((holder) => holder !== undefined);
  }

  #count(index: number, by: 1 | -1): void {
    for (const holder of this.#seats[index]!) holder.partitions += by;
    const { joining } = this.#partitions[index]!;
    if (joining.length === 0 || !this.canBeBackfilled(index)) return;
    for (const nodeId of joining) this.#byName.get(nodeId)!.backfills += by;
  }
}

export function neighboursOf({ zone }: Pick<DataNode, 'zone'>, others: readonly DataNode[]): number {
  if (zone === '') return 0;
  let count = 0;
  for (const other of others) if (other.zone === zone) count++;
  return count;
}
