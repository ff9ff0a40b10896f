// The node registry and the commands that change it. Every node mirrors the whole registry from the metadata, so any
// node can run a command about any other.

import { Listeners } from '../base/async/listeners.js';
import { untilTrue } from '../base/async/until-true.js';
import type { Clock } from '../base/clock.js';
import { CairnError } from '../base/errors.js';
import { clusterLimits } from '../base/limits/cluster.js';
import type { Random } from '../base/random.js';
import { untilCommitted } from '../meta/commit-retry.js';
import type { FollowedRows } from '../meta/followed-rows.js';
import { textKey, unchanged } from '../meta/keys.js';
import type { Compare, KvStore, Operation } from '../meta/kv.js';
import {
  type ClusterNode,
  clocksPrefix,
  decodeNodeRow,
  encodeNodeRow,
  forgetNodeTxn,
  maintenancePrefix,
  type NodeDescription,
  type NodeRow,
  nodesPrefix,
  stateOf,
} from './node-rows.js';

const nodeCapabilitiesCountMax = 64;

export interface NodesDeps {
  readonly kv: Pick<KvStore, 'txn'>;
  /** The rows under `cluster/`. */
  readonly rows: Pick<FollowedRows, 'get' | 'under' | 'onChange'>;
  readonly clock: Clock;
  readonly random: Random;
}

export class Nodes {
  readonly #listeners = new Listeners();
  readonly #stopFollowing: () => void;
  #list: readonly ClusterNode[] = [];
  /** A fingerprint of the rows that `#list` was built from. */
  #source = '';

  constructor(private readonly deps: NodesDeps) {
    this.#stopFollowing = deps.rows.onChange(() => this.#follow());
    this.#follow();
  }

  /** Sorted by id. Returns the same array until the registry changes. */
  list(): readonly ClusterNode[] {
    return this.#list;
  }

  find(nodeId: string): ClusterNode | undefined {
    return this.#list.find((node) => node.nodeId === nodeId);
  }

  /** Calls back after every change of `list`. Returns a function that unsubscribes. */
  onChange(listener: () => void): () => void {
    return this.#listeners.add(listener);
  }

  isInMaintenance(nodeId: string): boolean {
    return this.deps.rows.get(maintenancePrefix + nodeId) !== undefined;
  }

  areAllInMaintenance(): boolean {
    return this.#list.length > 0 && this.#list.every(({ state }) => state === 'maintenance');
  }

  /** Adds a node or updates its description. Its maintenance and draining states are preserved. */
  async register(node: NodeDescription): Promise<void> {
    checkDescription(node);
    const since = this.deps.clock.now();
    await this.#change(node.nodeId, (row) => ({
      ...node,
      isOnline: true,
      since,
      isDraining: row?.isDraining ?? false,
    }));
  }

  /** `not_found` for an unknown node. */
  async remove(nodeId: string): Promise<void> {
    this.#found(nodeId);
    await this.deps.kv.txn(forgetNodeTxn(nodeId));
    await this.#until(() => this.find(nodeId) === undefined);
  }

  /** Drops a stateless node from the list. It may register again. Best effort, like `setOnline`. */
  async unregister(nodeId: string, compares: readonly Compare[] = []): Promise<void> {
    const key = textKey(nodesPrefix + nodeId);
    await this.deps.kv.txn({
      compares: [...compares, unchanged(key, this.#row(nodeId))],
      success: [key, textKey(clocksPrefix + nodeId)].map((start) => ({ kind: 'delete', range: { start } })),
    });
  }

  /** A node in maintenance accepts no new blobs. `not_found` for an unknown node. */
  async setMaintenance(nodeId: string, isWanted: boolean): Promise<ClusterNode> {
    this.#found(nodeId);
    const key = textKey(maintenancePrefix + nodeId);
    const operation: Operation = isWanted
      ? { kind: 'put', key, value: new Uint8Array(0) }
      : { kind: 'delete', range: { start: key } };
    await this.deps.kv.txn({ success: [operation] });
    await this.#until(() => (this.find(nodeId)?.state === 'maintenance') === isWanted);
    return this.#found(nodeId);
  }

  /** A draining node hands its blobs off to other nodes. `not_found` for an unknown node. */
  async setDraining(nodeId: string, isDraining: boolean): Promise<ClusterNode> {
    await this.#change(nodeId, (row) => row && (row.isDraining === isDraining ? row : { ...row, isDraining }));
    return this.#found(nodeId);
  }

  /** Does nothing if the node is unknown, its row changes concurrently, or one of `compares` fails. */
  async setOnline(nodeId: string, isOnline: boolean, compares: readonly Compare[] = []): Promise<void> {
    const since = this.deps.clock.now();
    await this.#put(nodeId, (row) => row && (row.isOnline === isOnline ? row : { ...row, isOnline, since }), compares);
  }

  /** Best effort, like `setOnline`. */
  async setCapacity(nodeId: string, capacityBytes: number, compares: readonly Compare[]): Promise<void> {
    await this.#put(nodeId, (row) => row && { ...row, capacityBytes }, compares);
  }

  /** Best effort, like `setOnline`. */
  async setCapability(nodeId: string, name: string, isListed: boolean): Promise<void> {
    await this.#put(nodeId, (row) => {
      if (row === undefined || row.capabilities.includes(name) === isListed) return row;
      const others = row.capabilities.filter((each) => each !== name);
      return { ...row, capabilities: isListed ? [...others, name] : others };
    });
  }

  close(): void {
    this.#stopFollowing();
  }

  /** Retries `#put` until it commits. `not_found` if `next` returns undefined. */
  async #change(nodeId: string, next: (row: NodeRow | undefined) => NodeRow | undefined): Promise<void> {
    await untilCommitted(this.deps, async () => {
      const before = this.#row(nodeId);
      const outcome = await this.#put(nodeId, next);
      if (outcome === 'no node') throw noNode(nodeId);
      if (outcome === 'done') return true;
      await this.#until(() => this.#row(nodeId)?.revision !== before?.revision);
      return undefined;
    });
  }

  /** One compare-and-swap. `next` returns the new row, the same row for no change, or undefined for no node. */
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
    const { succeeded } = await this.deps.kv.txn({
      compares: [...compares, unchanged(key, before)],
      success: [{ kind: 'put', key, value: encodeNodeRow(changed) }],
    });
    if (!succeeded) return 'refused';
    await this.#until(() => this.#row(nodeId)?.revision !== before?.revision);
    return 'done';
  }

  #row(nodeId: string) {
    return this.deps.rows.get(nodesPrefix + nodeId);
  }

  #found(nodeId: string): ClusterNode {
    const node = this.find(nodeId);
    if (node === undefined) throw noNode(nodeId);
    return node;
  }

  /** Waits until the mirrored rows show a committed change. A timeout is harmless, and is ignored. */
  async #until(isSeen: () => boolean): Promise<void> {
    const { rows, clock } = this.deps;
    await untilTrue(isSeen, (listener) => rows.onChange(listener), clock, clusterLimits.ownChangeMillisecondsMax);
  }

  #follow(): void {
    const rows = [...this.deps.rows.under(nodesPrefix)];
    const maintained = new Set([...this.deps.rows.under(maintenancePrefix)].map(({ key }) => nameIn(key)));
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

/** Returns what follows the second slash. */
function nameIn(key: Uint8Array): string {
  return new TextDecoder().decode(key).split('/').slice(2).join('/');
}

function checkDescription({ nodeId, url, roles, zone, capabilities }: NodeDescription): void {
  const refuse = (message: string) => {
    throw new CairnError('invalid_argument', message);
  };
  if (nodeId === '') refuse('the node id must not be empty');
  if (!URL.canParse(url) || !/^https?:$/.test(new URL(url).protocol)) {
    refuse(`invalid node URL ${JSON.stringify(url)}: expected http://HOST:PORT`);
  }
  if (roles.length === 0) refuse('a node must have the role master, datanode, or both');
  if (capabilities.length > nodeCapabilitiesCountMax) refuse('the node has too many capabilities');
  const tooLong = [nodeId, url, zone, ...capabilities].some(
    (text) => text.length > clusterLimits.nodeTextCharactersMax,
  );
  if (tooLong)
    refuse(`a node's id, URL, zone and capabilities must not exceed ${clusterLimits.nodeTextCharactersMax} characters`);
}

export function noNode(nodeId: string): CairnError {
  const subject = { kind: 'node', id: nodeId } as const;
  return new CairnError('not_found', `there is no node ${JSON.stringify(nodeId)}`, { subject });
}
