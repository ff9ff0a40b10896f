// Coordinator election by term. The coordinator is the node named in the row `cluster/steward`, which it renews with
// every heartbeat. A node that sees no renewal for `coordinatorSilenceMillisecondsMax`, by its own monotonic clock,
// takes over with a compare-and-swap and increments the term.
//
// Two nodes may briefly both believe that they are the coordinator. That is safe because the row is a fencing token: a
// transaction that includes `compare()` fails for the older term.

import type { Clock } from '../base/clock.js';
import { CairnError } from '../base/errors.js';
import { clusterLimits } from '../base/limits/cluster.js';
import type { FollowedRows } from '../meta/followed-rows.js';
import { decodeJsonRow, encodeJsonRow } from '../meta/json-row.js';
import { textKey, unchanged } from '../meta/keys.js';
import type { Compare, KvStore } from '../meta/kv.js';
import { nodesPrefix } from './node-rows.js';

export interface CoordinatorElectionDeps {
  readonly kv: Pick<KvStore, 'txn'>;
  /** The rows under `cluster/`. */
  readonly rows: Pick<FollowedRows, 'get' | 'isCurrent'>;
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly nodeId: string;
  /** True if no other process uses the metadata. This node is then the coordinator, and skips the renewals. */
  readonly isAlone: boolean;
}

export interface Coordinator {
  /** Empty after the coordinator has resigned. */
  readonly nodeId: string;
  /** Incremented by each election. */
  readonly term: number;
}

export const coordinatorKey = 'cluster/steward';
const key = textKey(coordinatorKey);

export class CoordinatorElection {
  /** The row that this node wrote, while it is the coordinator. */
  #held: { readonly term: number; readonly value: Uint8Array; readonly renewedAt: number } | undefined;
  /** The latest revision of the row, and when this node first saw it. */
  #seen: { readonly revision: number; readonly at: number } | undefined;

  constructor(private readonly deps: CoordinatorElectionDeps) {}

  /** The coordinator according to the metadata; undefined before the first election. */
  get coordinator(): Coordinator | undefined {
    return coordinatorIn(this.deps.rows);
  }

  /** Undefined unless this node is the coordinator. */
  get term(): number | undefined {
    const held = this.#held;
    const isFresh =
      held && this.deps.clock.monotonic() - held.renewedAt < clusterLimits.coordinatorSilenceMillisecondsMax;
    return isFresh ? held.term : undefined;
  }

  /** A condition that holds until another node takes over. Throws `unavailable` unless this node is the coordinator. */
  compare(): Compare {
    if (this.#held === undefined) throw new CairnError('unavailable', 'this node is not the coordinator');
    return { key, target: 'value', is: '=', value: this.#held.value };
  }

  /** Renews the row, or takes over if it has expired. Call this with every heartbeat, and never concurrently. */
  async tick(): Promise<void> {
    const { kv, rows, clock, nodeId, isAlone } = this.deps;
    const now = clock.monotonic();
    if (this.#held !== undefined) {
      const { term, value } = this.#held;
      const renewal = { compares: [this.compare()], success: [{ kind: 'put', key, value }] } as const;
      const succeeded = isAlone || (await kv.txn(renewal)).succeeded;
      this.#held = succeeded ? { term, value, renewedAt: now } : undefined;
      return;
    }
    if (!rows.isCurrent) {
      // This node may have missed renewals.
      this.#seen = undefined;
      return;
    }
    const row = rows.get(coordinatorKey);
    const revision = row?.revision ?? 0;
    if (this.#seen?.revision !== revision) this.#seen = { revision, at: now };
    const last = row && decodeCoordinator(row.value);
    // A coordinator with this node's id is this node before its restart.
    const isRegistered = last !== undefined && rows.get(nodesPrefix + last.nodeId) !== undefined;
    const isVacant = isAlone || !isRegistered || last.nodeId === nodeId;
    if (!isVacant && now - this.#seen.at < clusterLimits.coordinatorSilenceMillisecondsMax) return;
    const term = (last?.term ?? 0) + 1;
    const value = encodeCoordinator({ nodeId, term });
    const { succeeded } = await kv.txn({ compares: [unchanged(key, row)], success: [{ kind: 'put', key, value }] });
    if (succeeded) this.#held = { term, value, renewedAt: now };
  }

  /** Lets another node take over immediately. */
  async resign(): Promise<void> {
    if (this.#held === undefined) return;
    const value = encodeCoordinator({ nodeId: '', term: this.#held.term });
    const compares = [this.compare()];
    this.#held = undefined;
    await this.deps.kv.txn({ compares, success: [{ kind: 'put', key, value }] });
  }
}

export function coordinatorIn(rows: Pick<FollowedRows, 'get'>): Coordinator | undefined {
  const row = rows.get(coordinatorKey);
  return row && decodeCoordinator(row.value);
}

function encodeCoordinator({ nodeId, term }: Coordinator): Uint8Array {
  return encodeJsonRow({ version: 1, node: nodeId, turn: term });
}

function decodeCoordinator(value: Uint8Array): Coordinator {
  const { node, turn } = decodeJsonRow(value) as { readonly node: string; readonly turn: number };
  return { nodeId: node, term: turn };
}
