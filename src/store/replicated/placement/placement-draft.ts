// A placement while it is being changed: who is going to have how many groups, and who gets one next.

import { majority, type PlacementGroup } from './placement.js';
import type { DataNode, PlacementTarget } from './placement-target.js';
import { draw, nameSeed } from './rendezvous.js';
import { urgencyToReplace } from './settle-partition.js';

/**
 * How many times its share a node may get so that copies lie in different zones. Without a limit, the first node of a new zone
 * would be sent a copy of everything.
 */
const overloadMax = 2;

export interface Holder extends DataNode {
  readonly seed: number;
  /** Groups that it has or is filling, without those in which another is about to take its place. */
  readonly groups: number;
  /** Groups that it is filling. */
  readonly fills: number;
}

type Counted = { -readonly [Key in keyof Holder]: Holder[Key] };

export class PlacementDraft {
  /** In an order that has nothing to do with zones or ages. */
  readonly holders: readonly Holder[];
  readonly #groups: PlacementGroup[];
  readonly #byName: ReadonlyMap<string, Counted>;
  /** Who is going to have each group. */
  readonly #seats: (readonly Counted[])[];
  readonly #copies: number;
  readonly #aims: PlacementTarget;
  /** Groups for each unit of weight. */
  readonly #share: number;

  constructor(groups: readonly PlacementGroup[], copies: number, aims: PlacementTarget) {
    const holders = aims.nodes.map((node) => ({ ...node, seed: nameSeed(node.nodeId), groups: 0, fills: 0 }));
    // Neither the order in which nodes are given nor their numbering decides anything.
    holders.sort((a, b) => a.seed - b.seed || (a.nodeId < b.nodeId ? -1 : 1));
    this.holders = holders;
    this.#byName = new Map(holders.map((holder) => [holder.nodeId, holder]));
    this.#copies = copies;
    this.#aims = aims;
    const weight = holders.reduce((sum, holder) => sum + (urgencyToReplace(holder) === 0 ? holder.weight : 0), 0);
    this.#share = (groups.length * copies) / weight;
    this.#groups = [...groups];
    this.#seats = groups.map((group) => this.#seatsOf(group));
    for (let index = 0; index < groups.length; index++) this.#count(index, 1);
  }

  get groups(): readonly PlacementGroup[] {
    return this.#groups;
  }

  /** Who has the group when everything is done that has begun. */
  seats(index: number): readonly Holder[] {
    return this.#seats[index]!;
  }

  /** The nodes of its replicas, where these are known. */
  replicas(index: number): readonly (Holder | undefined)[] {
    return this.#groups[index]!.replicas.map((nodeId) => this.#byName.get(nodeId));
  }

  isFilling(index: number): boolean {
    return this.#groups[index]!.joining.length > 0;
  }

  /** Whether the node has anything to do with the group, if only that it is leaving. */
  isNamed({ nodeId }: Holder, index: number): boolean {
    const { replicas, joining, leaving } = this.#groups[index]!;
    return replicas.includes(nodeId) || joining.includes(nodeId) || leaving.includes(nodeId);
  }

  /** Whether the node can begin to fill one more group. */
  hasTime({ use, fills }: Holder): boolean {
    return use === 'open' && fills < this.#aims.fillsPerNodeMax;
  }

  /** Whether one more group would be too much to ask for the sake of zones. */
  isLoaded({ groups, weight }: Holder): boolean {
    return groups + 1 > Math.ceil(overloadMax * this.#share * weight);
  }

  /** Whether those of its nodes that are there have everything between them. */
  canBeFilled(index: number): boolean {
    const group = this.#groups[index]!;
    const there = group.replicas.filter((nodeId) => urgencyToReplace(this.#byName.get(nodeId)) < 2);
    return there.length >= majority(group) || there.some((nodeId) => !this.#aims.isBehind(nodeId, index));
  }

  /**
   * The node that should get the group besides those that stay: best is a node in a zone of its own, then one that has less than
   * its share, then the one that rendezvous hashing says.
   */
  nextFor(index: number, staying: readonly Holder[], among = this.holders): Holder | undefined {
    let best: Holder | undefined;
    let least = { load: 0, neighbours: 0, excess: 0, drawn: 0 };
    for (const holder of among) {
      if (!this.hasTime(holder) || this.isNamed(holder, index)) continue;
      const load = this.isLoaded(holder) ? 1 : 0;
      const neighbours = neighboursOf(holder, staying);
      const excess = Math.max(1, (holder.groups + 1) / (this.#share * holder.weight));
      const order = load - least.load || neighbours - least.neighbours || excess - least.excess;
      if (best !== undefined && order > 0) continue;
      const drawn = draw(holder.seed, index, holder.weight);
      if (best !== undefined && order === 0 && drawn >= least.drawn) continue;
      best = holder;
      least = { load, neighbours, excess, drawn };
    }
    return best;
  }

  /** Lets a node begin to fill a group, where it will take the place of another if one is given. */
  join(index: number, { nodeId }: Holder, instead?: Holder): void {
    const group = this.#groups[index]!;
    const others = group.replicas.filter((replica) => replica !== instead?.nodeId);
    const replicas = instead === undefined ? others : [...others, instead.nodeId];
    this.#change(index, { ...group, replicas, joining: [nodeId] });
  }

  /** Gives a node a group that has no blobs yet. */
  add(index: number, { nodeId }: Holder): void {
    const group = this.#groups[index]!;
    this.#change(index, { ...group, replicas: [...group.replicas, nodeId] });
  }

  #change(index: number, group: PlacementGroup): void {
    this.#count(index, -1);
    this.#groups[index] = group;
    this.#seats[index] = this.#seatsOf(group);
    this.#count(index, 1);
  }

  #seatsOf({ joining, replicas }: PlacementGroup): readonly Counted[] {
    const nodeIds = [...joining, ...replicas].slice(0, this.#copies);
    return nodeIds.map((nodeId) => this.#byName.get(nodeId)).filter((holder) => holder !== undefined);
  }

  #count(index: number, by: 1 | -1): void {
    for (const holder of this.#seats[index]!) holder.groups += by;
    const { joining } = this.#groups[index]!;
    if (joining.length === 0 || !this.canBeFilled(index)) return;
    for (const nodeId of joining) this.#byName.get(nodeId)!.fills += by;
  }
}

/** How many of the others are in the node's zone. */
export function neighboursOf({ zone }: Pick<DataNode, 'zone'>, others: readonly DataNode[]): number {
  if (zone === '') return 0;
  let count = 0;
  for (const other of others) if (other.zone === zone) count++;
  return count;
}
