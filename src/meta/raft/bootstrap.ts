// Bootstraps a Raft group from nodes that know each other's names and addresses. Each generates its id and sends it to
// the others. A node creates the group only once all others have confirmed the same set of ids. So two nodes cannot
// bootstrap different groups, and a node that has lost its disk, and thus its id, is rejected instead of being mistaken
// for its former self.
//
// At most one initial member may have existing metadata. It then bootstraps the group alone, and the others join.

import { hashHex } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { digestBlob } from '../../lib/blake3/hasher.js';
import { initialGroup } from '../../lib/raft/recovery.js';
import { firstVersion, type Group, type Member } from './group.js';

/** A node's handshake: its identity and what it knows about the group. */
export interface Greeting {
  readonly member: Member;
  /** Empty if the node belongs to no group yet. */
  readonly groupId: string;
  /** The cluster version of the node's group; 0 if it belongs to none. */
  readonly clusterVersion: number;
  readonly initialNames: readonly string[];
  /** The members of the node's group, or the initial members that it has met so far. */
  readonly members: readonly Member[];
  /** The node belongs to no group and has existing metadata. */
  readonly hasMetadata: boolean;
}

export class Bootstrap {
  /** The names of the initial members, sorted. Empty for a node that joins an existing group. */
  readonly names: readonly string[];
  /** Whether this node has existing metadata with which to seed the group. */
  readonly hasMetadata: boolean;
  readonly #self: Member;
  readonly #known = new Map<string, Member>();
  /** Nodes that have confirmed the same initial members as this node. */
  readonly #agreed = new Set<string>();
  /** Initial members that have existing metadata. */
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

  /** The initial members known so far, including this node. */
  get members(): readonly Member[] {
    return [...this.#known.values()].sort((a, b) => a.id - b.id);
  }

  /** Whether another initial member has bootstrapped the group from its metadata, so that this node must join. */
  get hasBegun(): boolean {
    return this.#hasBegun;
  }

  /** Records a greeting from another node's request or response. */
  met({ member, groupId, initialNames, members, hasMetadata }: Omit<Greeting, 'clusterVersion'>): void {
    const { name, id } = member;
    if (!this.names.includes(name) || name === this.#self.name) return;
    // Only the first failure is reported, and this one is more specific than a `--peers` mismatch.
    if (groupId !== '') this.#refuseKnownName(member, members);
    if (initialNames.join() !== this.names.join()) {
      this.#fail(
        groupId === ''
          ? `--peers is ${initialNames.join(', ') || 'empty'} on ${name}, but ${this.names.join(', ')} on this node: give every node the same list`
          : `${name} is already in a group: start this node with --join ${member.address} instead of --peers, or with a --peers that does not list it`,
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
      this.#fail(`${names} have existing metadata, but only one initial member may: empty the other data directories`);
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
      `${name} is in a group whose member ${own} had another data directory: check --data and its mount. If that directory is lost, run ` +
        `\`cairn cluster replace ${own}\` on ${name}, then start this node with --join ${address}`,
    );
  }

  #metMember(name: string, members: readonly Member[]): void {
    if (this.hasMetadata) {
      this.#fail(`${name} is already in a group, which cannot adopt this node's existing metadata`);
    } else if (members.length > 0 && !members.some((other) => other.id === this.#self.id)) this.#hasBegun = true;
  }

  /**
   * Returns the group once all initial members agree on it, unless another node has metadata and so bootstraps it.
   * Throws `failed_precondition` if they can never agree.
   */
  agreed(): Group | undefined {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#withMetadata.size > 0 && !this.hasMetadata) return undefined;
    const others = this.names.filter((name) => name !== this.#self.name);
    if (!others.every((name) => this.#agreed.has(name))) return undefined;
    const members = this.hasMetadata ? [this.#self] : this.members;
    return {
      ...initialGroup(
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
