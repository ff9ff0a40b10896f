// The `ClusterMap` that follows the metadata rows under `cluster/`.

import { Listeners } from '../../../base/async/listeners.js';
import type { NodeState } from '../../../cluster/cluster.js';
import type { FollowedRows } from '../../../meta/followed-rows.js';
import type { ClusterMap } from './cluster-map.js';
import { holdsBlobs } from './data-nodes.js';
import { decodeMoveReport, type MoveReport, movedPrefix } from './move-reports.js';
import { decodePlacement, type Placement, placementKey } from './placement.js';
import { decodeStaleMarkKey, staleMarksPrefix } from './stale-marks.js';

/** Until the first placement is written, no node is a replica. */
const noPlacement: Placement = { bits: 0, partitions: [{ replicas: [], joining: [], leaving: [] }] };

export interface FollowedMapDeps {
  readonly self: string;
  /** The rows under `cluster/`. */
  readonly rows: Pick<FollowedRows, 'get' | 'under' | 'revision' | 'isCurrent' | 'onChange'>;
  readonly nodes: {
    find(nodeId: string): { readonly isOnline: boolean; readonly state: NodeState; readonly zone: string } | undefined;
    list(): readonly { readonly nodeId: string; readonly capabilities: readonly string[] }[];
    onChange(listener: () => void): () => void;
  };
}

export class FollowedMap implements ClusterMap {
  #placement = noPlacement;
  #placementRevision = 0;
  #staleMarks: PartitionsByNode = new Map();
  #reports: readonly MoveReport[] = [];
  #reported: PartitionsByNode = new Map();
  #needsRead = true;
  readonly #listeners = new Listeners();
  readonly #stopFollowing: readonly (() => void)[];

  constructor(private readonly deps: FollowedMapDeps) {
    const changed = () => {
      this.#needsRead = true;
      this.#listeners.emit();
    };
    this.#stopFollowing = [deps.rows.onChange(changed), deps.nodes.onChange(changed)];
  }

  get self(): string {
    return this.deps.self;
  }

  get placement(): Placement {
    this.#read();
    return this.#placement;
  }

  get revision(): number {
    return this.deps.rows.revision;
  }

  get placementRevision(): number {
    this.#read();
    return this.#placementRevision;
  }

  get isCurrent(): boolean {
    return this.deps.rows.isCurrent;
  }

  /** The move reports that the placement does not reflect yet. */
  get reports(): readonly MoveReport[] {
    this.#read();
    return this.#reports;
  }

  isUp(nodeId: string): boolean {
    return nodeId === this.self || this.deps.nodes.find(nodeId)?.isOnline === true;
  }

  acceptsWrites(nodeId: string): boolean {
    return this.isUp(nodeId) && this.deps.nodes.find(nodeId)?.state !== 'maintenance';
  }

  absenceOf(nodeId: string): ReturnType<ClusterMap['absenceOf']> {
    if (this.acceptsWrites(nodeId)) return undefined;
    if (this.isUp(nodeId)) return 'in maintenance';
    return this.deps.nodes.find(nodeId) === undefined ? 'gone' : 'offline';
  }

  isStale(nodeId: string, partition: number): boolean {
    this.#read();
    return this.#staleMarks.get(nodeId)?.has(partition) === true;
  }

  hasReported(nodeId: string, partition: number): boolean {
    this.#read();
    return this.#reported.get(nodeId)?.has(partition) === true;
  }

  get withPreexistingBlobs(): readonly string[] {
    const nodes = this.deps.nodes.list().filter(({ capabilities }) => capabilities.includes(holdsBlobs));
    return nodes.map(({ nodeId }) => nodeId);
  }

  distance(nodeId: string): number {
    if (nodeId === this.self) return 0;
    const { nodes } = this.deps;
    const zone = nodes.find(this.self)?.zone;
    return zone !== undefined && zone !== '' && zone === nodes.find(nodeId)?.zone ? 1 : 2;
  }

  onChange(listener: () => void): () => void {
    return this.#listeners.add(listener);
  }

  close(): void {
    for (const stop of this.#stopFollowing) stop();
  }

  #read(): void {
    if (!this.#needsRead) return;
    this.#needsRead = false;
    const { rows } = this.deps;
    const row = rows.get(placementKey);
    if (row !== undefined && row.revision !== this.#placementRevision) {
      this.#placement = decodePlacement(row.value);
      this.#placementRevision = row.revision;
    }
    this.#staleMarks = byNode([...rows.under(staleMarksPrefix)].flatMap(({ key }) => decodeStaleMarkKey(key) ?? []));
    this.#reports = [...rows.under(movedPrefix)].flatMap((each) => decodeMoveReport(each) ?? []);
    this.#reported = byNode(this.#reports);
  }
}

type PartitionsByNode = ReadonlyMap<string, ReadonlySet<number>>;

function byNode(all: readonly { readonly nodeId: string; readonly partition: number }[]): PartitionsByNode {
  const partitions = new Map<string, Set<number>>();
  for (const { nodeId, partition } of all) {
    partitions.getOrInsertComputed(nodeId, () => new Set()).add(partition);
  }
  return partitions;
}
