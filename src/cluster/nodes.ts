// The nodes of a cluster as the metadata has them, and the commands that change that. Every node has all of them in memory, so any
// node does for any command about any other.

import { Listeners } from '../base/async/listeners.js';
import { untilTrue } from '../base/async/until-true.js';
import type { Clock } from '../base/clock.js';
import { CairnError } from '../base/errors.js';
import { limits } from '../base/limits.js';
import type { Random } from '../base/random.js';
import { untilCommitted } from '../meta/commit-retry.js';
import type { FollowedRows } from '../meta/followed-rows.js';
import { textKey, unchanged } from '../meta/keys.js';
import type { Compare, KvStore, Operation } from '../meta/kv.js';
import {
  type ClusterNode,
  decodeNodeRow,
  encodeNodeRow,
  forgetNodeTxn,
  maintenancePrefix,
  type NodeDescription,
  type NodeRow,
  nodesPrefix,
  stateOf,
} from './node-rows.js';

export interface NodesDeps {
  readonly kv: Pick<KvStore, 'txn'>;
  /** Those under `cluster/`. */
  readonly rows: Pick<FollowedRows, 'get' | 'under' | 'onChange'>;
  readonly clock: Clock;
  readonly random: Random;
}

export class Nodes {
  readonly #deps: NodesDeps;
  readonly #listeners = new Listeners();
  readonly #stopFollowing: () => void;
  #list: readonly ClusterNode[] = [];
  /** What `#list` was made from. */
  #source = '';

  constructor(deps: NodesDeps) {
    this.#deps = deps;
    this.#stopFollowing = deps.rows.onChange(() => this.#follow());
    this.#follow();
  }

  /** In order of names. The same array until something changes. */
  list(): readonly ClusterNode[] {
    return this.#list;
  }

  find(nodeId: string): ClusterNode | undefined {
    return this.#list.find((node) => node.nodeId === nodeId);
  }

  /** Calls back after every change of `list`. Returns a function that stops that. */
  onChange(listener: () => void): () => void {
    return this.#listeners.add(listener);
  }

  /** `no_node` while the node is in maintenance. */
  refuseWrites(nodeId: string): void {
    if (this.#deps.rows.get(maintenancePrefix + nodeId) === undefined) return;
    throw new CairnError('no_node', 'the node is in maintenance and takes nothing new');
  }

  /** The same where nodes take what others do not: `no_node` while all are in maintenance. */
  refuseWritesOfAll(): void {
    if (this.#list.length === 0 || this.#list.some(({ state }) => state !== 'maintenance')) return;
    throw new CairnError('no_node', 'all nodes are in maintenance and take nothing new');
  }

  /** Adds a node, or says anew what a node of that name is; what operators have ordered for it stays. */
  async register(node: NodeDescription): Promise<void> {
    checkDescription(node);
    const since = this.#deps.clock.now();
    await this.#change(node.nodeId, (row) => ({
      ...node,
      isOnline: true,
      since,
      isDraining: row?.isDraining ?? false,
    }));
  }

  /** Forgets a node. `not_found` when there is none of that name. */
  async remove(nodeId: string): Promise<void> {
    this.#found(nodeId);
    await this.#deps.kv.txn(forgetNodeTxn(nodeId));
    await this.#until(() => this.find(nodeId) === undefined);
  }

  /** A node in maintenance takes no new blobs until that ends. `not_found` when there is no node of that name. */
  async setMaintenance(nodeId: string, isWanted: boolean): Promise<ClusterNode> {
    this.#found(nodeId);
    const key = textKey(maintenancePrefix + nodeId);
    const operation: Operation = isWanted
      ? { kind: 'put', key, value: new Uint8Array(0) }
      : { kind: 'delete', range: { start: key } };
    await this.#deps.kv.txn({ success: [operation] });
    await this.#until(() => (this.find(nodeId)?.state === 'maintenance') === isWanted);
    return this.#found(nodeId);
  }

  /** The blobs of a draining node go to others. `not_found` when there is no node of that name. */
  async setDraining(nodeId: string, isDraining: boolean): Promise<ClusterNode> {
    await this.#change(nodeId, (row) => row && (row.isDraining === isDraining ? row : { ...row, isDraining }));
    return this.#found(nodeId);
  }

  /** Does nothing when the node is gone, has changed at this moment, or a compare does not hold. */
  async setOnline(nodeId: string, isOnline: boolean, compares: readonly Compare[] = []): Promise<void> {
    const since = this.#deps.clock.now();
    await this.#put(nodeId, (row) => row && (row.isOnline === isOnline ? row : { ...row, isOnline, since }), compares);
  }

  /** Like `setOnline`. */
  async setCapacity(nodeId: string, capacityBytes: number, compares: readonly Compare[]): Promise<void> {
    await this.#put(nodeId, (row) => row && { ...row, capacityBytes }, compares);
  }

  /** Like `setOnline`. */
  async dropCapability(nodeId: string, name: string): Promise<void> {
    await this.#put(nodeId, (row) => {
      if (!row?.capabilities.includes(name)) return row;
      return { ...row, capabilities: row.capabilities.filter((each) => each !== name) };
    });
  }

  close(): void {
    this.#stopFollowing();
  }

  /** `next` is as in `#put`. `not_found` when it gives undefined. */
  async #change(nodeId: string, next: (row: NodeRow | undefined) => NodeRow | undefined): Promise<void> {
    await untilCommitted(this.#deps, async () => {
      const before = this.#row(nodeId);
      const outcome = await this.#put(nodeId, next);
      if (outcome === 'no node') throw noNode(nodeId);
      if (outcome === 'done') return true;
      await this.#until(() => this.#row(nodeId)?.revision !== before?.revision);
      return undefined;
    });
  }

  /** `next` gives the node's new row, the same row where nothing is to change, or undefined for a node that must exist. */
  async #put(
    nodeId: string,
    next: (row: NodeRow | undefined) => NodeRow | undefined,
    compares: readonly Compare[] = [],
  ): Promise<'done' | 'refused' | 'no node'> {
    const before = this.#row(nodeId);
    const row = before && decodeNodeRow(nodeId, before.value);
    const changed = next(row);
    if (changed === undefined) return 'no node';
    if (changed === row) return 'done';
    const key = textKey(nodesPrefix + nodeId);
    const { succeeded } = await this.#deps.kv.txn({
      compares: [...compares, unchanged(key, before)],
      success: [{ kind: 'put', key, value: encodeNodeRow(changed) }],
    });
    if (!succeeded) return 'refused';
    await this.#until(() => this.#row(nodeId)?.revision !== before?.revision);
    return 'done';
  }

  #row(nodeId: string) {
    return this.#deps.rows.get(nodesPrefix + nodeId);
  }

  #found(nodeId: string): ClusterNode {
    const node = this.find(nodeId);
    if (node === undefined) throw noNode(nodeId);
    return node;
  }

  /** Waits until the followed rows show a change that was made. Gives up when they are cut off, since it was made all the same. */
  async #until(isSeen: () => boolean): Promise<void> {
    const { rows, clock } = this.#deps;
    await untilTrue(isSeen, (listener) => rows.onChange(listener), clock, limits.ownChangeMillisecondsMax);
  }

  #follow(): void {
    const rows = [...this.#deps.rows.under(nodesPrefix)];
    const maintained = new Set([...this.#deps.rows.under(maintenancePrefix)].map(({ key }) => nameIn(key)));
    const source = JSON.stringify([rows.map(({ revision }) => revision), [...maintained]]);
    if (source === this.#source) return;
    this.#source = source;
    this.#list = rows
      .map(({ key, value }) => {
        const nodeId = nameIn(key);
        const row = decodeNodeRow(nodeId, value);
        const { isDraining: _, ...node } = row;
        return { ...node, state: stateOf(row, maintained.has(nodeId)) };
      })
      .sort((a, b) => (a.nodeId < b.nodeId ? -1 : 1));
    this.#listeners.emit();
  }
}

/** The part after the second slash. */
function nameIn(key: Uint8Array): string {
  return new TextDecoder().decode(key).split('/').slice(2).join('/');
}

function checkDescription({ nodeId, url, roles, zone, capabilities }: NodeDescription): void {
  const refuse = (message: string) => {
    throw new CairnError('invalid_argument', message);
  };
  if (nodeId === '') refuse('a node needs a name');
  if (!URL.canParse(url) || !/^https?:$/.test(new URL(url).protocol)) {
    refuse(`${JSON.stringify(url)} is no address of a node: expected http://HOST:PORT`);
  }
  if (roles.length === 0) refuse('a node is a master, a datanode, or both');
  if (capabilities.length > limits.nodeCapabilitiesCountMax) refuse('the node names too many capabilities');
  const tooLong = [nodeId, url, zone, ...capabilities].some((text) => text.length > limits.nodeTextCharactersMax);
  if (tooLong) refuse(`a text about a node is longer than ${limits.nodeTextCharactersMax} characters`);
}

export function noNode(nodeId: string): CairnError {
  const subject = { kind: 'node', id: nodeId } as const;
  return new CairnError('not_found', `there is no node ${JSON.stringify(nodeId)}`, { subject });
}
