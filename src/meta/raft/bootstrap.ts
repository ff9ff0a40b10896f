// How nodes that know each other by name and address become a group. Each makes its id and tells the others. A node
// founds the group only when all others have said that they know the same ids. So no two nodes can found different
// groups, and a node that has lost its disk, and its id with it, is told so instead of being taken for the node it was.
//
// One founder may have metadata from before, and only that one. It founds the group alone, and the others join it.

import { hashHex } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { digestBlob } from '../../lib/blake3/hasher.js';
import { foundingGroup } from '../../lib/raft/recovery.js';
import { firstVersion, type Group, type Member } from './group.js';

/** What a node has said about itself and about what it knows. */
export interface Greeting {
  readonly member: Member;
  /** Empty if the node belongs to no group yet. */
  readonly groupId: string;
  /** The version of the node's group; 0 if it belongs to none. */
  readonly clusterVersion: number;
  readonly founders: readonly string[];
  /** The members the node knows: those of its group, or the founders so far. */
  readonly members: readonly Member[];
  /** The node belongs to no group, and has metadata of its own. */
  readonly hasMetadata: boolean;
}

export class Founders {
  /** Sorted; empty for a node that is to join a group. */
  readonly names: readonly string[];
  /** This node has metadata that the group is to begin with. */
  readonly hasMetadata: boolean;
  readonly #self: Member;
  readonly #known = new Map<string, Member>();
  /** Nodes that have said that they know the same founders as this node. */
  readonly #agreed = new Set<string>();
  /** Founders that have metadata. */
  readonly #withMetadata = new Set<string>();
  #hasBegun = false;
  #failure: CairnError | undefined;

  constructor(self: Member, names: readonly string[], hasMetadata: boolean) {
    this.#self = self;
    this.hasMetadata = hasMetadata;
    if (hasMetadata) this.#withMetadata.add(self.name);
    this.names = [...names].sort();
    this.#known.set(self.name, self);
  }

  /** The founders that are known, including this node. */
  get members(): readonly Member[] {
    return [...this.#known.values()].sort((a, b) => a.id - b.id);
  }

  /** Another founder had metadata and has founded the group, which this node is to join. */
  get hasBegun(): boolean {
    return this.#hasBegun;
  }

  /** Another node has called, or has answered this node. */
  met({ member, groupId, founders, members, hasMetadata }: Omit<Greeting, 'clusterVersion'>): void {
    const { name, id } = member;
    if (!this.names.includes(name) || name === this.#self.name) return;
    // The first failure is the one that is reported, and this one says more than other `--peers` do.
    if (groupId !== '') this.#refuseKnownName(member, members);
    if (founders.join() !== this.names.join()) {
      this.#fail(
        groupId === ''
          ? `the --peers of ${name} are ${founders.join(', ') || 'empty'}, and those of this node ${this.names.join(', ')}: give all the same list`
          : `${name} is in a group already: start this node with --join ${member.address} instead of --peers`,
      );
      return;
    }
    const before = this.#known.get(name);
    if (before !== undefined && before.id !== id) {
      this.#fail(
        `two data directories claim the name ${name}, at ${before.address} and at ${member.address}: give each node its own --node-id, then restart this one`,
      );
      return;
    }
    this.#known.set(name, member);
    if (hasMetadata) this.#withMetadata.add(name);
    if (this.#withMetadata.size > 1) {
      const names = [...this.#withMetadata].sort().join(' and ');
      this.#fail(
        `${names} have metadata from before, and a group begins with that of one: empty the others' directories`,
      );
    }
    if (groupId !== '') this.#metMember(name, members);
    if (sameIds(members, this.members) || (groupId !== '' && groupId === groupIdOf(this.members)))
      this.#agreed.add(name);
    else this.#agreed.delete(name);
  }

  #refuseKnownName({ name, address }: Member, members: readonly Member[]): void {
    const { name: own, id } = this.#self;
    if (this.hasMetadata || !members.some((other) => other.name === own && other.id !== id)) return;
    this.#fail(
      `${name} is in a group whose member ${own} had another data directory: if that directory is lost, run ` +
        `\`cairn cluster replace ${own}\` on ${name}, then start this node with --join ${address}`,
    );
  }

  #metMember(name: string, members: readonly Member[]): void {
    if (this.hasMetadata) {
      this.#fail(`${name} is in a group already, which cannot take over the metadata that this node has from before`);
    } else if (members.length > 0 && !members.some((other) => other.id === this.#self.id)) this.#hasBegun = true;
  }

  /**
   * The group, once all founders have agreed on it. Never while another one has metadata: that one founds the group. Throws
   * `failed_precondition` if they never can agree.
   */
  agreed(): Group | undefined {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#withMetadata.size > 0 && !this.hasMetadata) return undefined;
    const others = this.names.filter((name) => name !== this.#self.name);
    if (!others.every((name) => this.#agreed.has(name))) return undefined;
    const members = this.hasMetadata ? [this.#self] : this.members;
    return {
      ...foundingGroup(
        members.map(({ id }) => id),
        firstVersion,
      ),
      members,
      groupId: groupIdOf(members),
    };
  }

  #fail(message: string): void {
    this.#failure ??= new CairnError('failed_precondition', message);
  }
}

function groupIdOf(members: readonly Member[]): string {
  const text = members.map(({ id, name }) => `${id} ${name}\n`).join('');
  return hashHex(digestBlob(Buffer.from(text)).hash).slice(0, 16);
}

function sameIds(some: readonly Member[], others: readonly Member[]): boolean {
  const ids = new Set(some.map(({ id }) => id));
  return ids.size === others.length && others.every(({ id }) => ids.has(id));
}
