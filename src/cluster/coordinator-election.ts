// Coordinator election by term. The coordinator is the node named in the row `cluster/steward`, which it renews with
// every heartbeat. A node that sees no renewal for `coordinatorSilenceMillisecondsMax`, by its own monotonic clock,
// takes over with a compare-and-swap and increments the term.
//
// Two nodes may briefly both believe that they are the coordinator. That is safe because the row is a fencing token: a
// transaction that includes `compare()` fails for the older term.

import type { Clock } from '../base/clock.js';
import { CairnError } from '../base/errors.js';
import { limits } from '../base/limits.js';
import type { FollowedRows } from '../meta/followed-rows.js';
import { decodeJsonRow, encodeJsonRow } from '../meta/json-row.js';
import { textKey, unchanged } from '../meta/keys.js';
import type { Compare, KvStore } from '../meta/kv.js';
import { nodesPrefix } from './node-rows.js';

export interface StewardshipDeps {
  readonly kv: Pick<KvStore, 'txn'>;
  /** The rows under `cluster/`. */
  readonly rows: Pick<FollowedRows, 'get' | 'isCurrent'>;
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly nodeId: string;
  /** True if no other process uses the metadata. This node is then the coordinator, and skips the renewals. */
  readonly isAlone: boolean;
}

export interface Steward {
  /** Empty after the coordinator has resigned. */
  readonly nodeId: string;
  /** Incremented by each election. */
  readonly turn: number;
}

export const stewardKey = 'cluster/steward';
const key = textKey(stewardKey);

export class Stewardship {
  readonly #deps: StewardshipDeps;
  /** The row that this node wrote, while it is the coordinator. */
  #held: { readonly turn: number; readonly value: Uint8Array; readonly renewedAt: number } | undefined;
  /** The latest revision of the row, and when this node first saw it. */
  #seen: { readonly revision: number; readonly at: number } | undefined;

  constructor(deps: StewardshipDeps) {
    this.#deps = deps;
  }

  /** The coordinator according to the metadata; undefined before the first election. */
  get steward(): Steward | undefined {
    const row = this.#deps.rows.get(stewardKey);
    return row && decodeSteward(row.value);
  }

  /** Undefined unless this node is the coordinator. */
  get turn(): number | undefined {
    const held = this.#held;
    const isFresh = held && this.#deps.clock.monotonic() - held.renewedAt < limits.coordinatorSilenceMillisecondsMax;
    return isFresh ? held.turn : undefined;
  }

  /** A condition that holds until another node takes over. Throws `unavailable` unless this node is the coordinator. */
  compare(): Compare {
    if (this.#held === undefined) throw new CairnError('unavailable', 'this node is not the coordinator');
    return { key, target: 'value', is: '=', value: this.#held.value };
  }

  /** Renews the row, or takes over if it has expired. Call this with every heartbeat, and never concurrently. */
  async look(): Promise<void> {
    const { kv, rows, clock, nodeId, isAlone } = this.#deps;
    const now = clock.monotonic();
    if (this.#held !== undefined) {
      const { turn, value } = this.#held;
      const renewal = { compares: [this.compare()], success: [{ kind: 'put', key, value }] } as const;
      const succeeded = isAlone || (await kv.txn(renewal)).succeeded;
      this.#held = succeeded ? { turn, value, renewedAt: now } : undefined;
      return;
    }
    if (!rows.isCurrent) {
      // This node may have missed renewals.
      this.#seen = undefined;
      return;
    }
    const row = rows.get(stewardKey);
    const revision = row?.revision ?? 0;
    if (this.#seen?.revision !== revision) this.#seen = { revision, at: now };
    const last = row && decodeSteward(row.value);
    // A coordinator with this node's id is this node before its restart.
    const isRegistered = last !== undefined && rows.get(nodesPrefix + last.nodeId) !== undefined;
    const isVacant = isAlone || !isRegistered || last.nodeId === nodeId;
    if (!isVacant && now - this.#seen.at < limits.coordinatorSilenceMillisecondsMax) return;
    const turn = (last?.turn ?? 0) + 1;
    const value = encodeSteward({ nodeId, turn });
    const { succeeded } = await kv.txn({ compares: [unchanged(key, row)], success: [{ kind: 'put', key, value }] });
    if (succeeded) this.#held = { turn, value, renewedAt: now };
  }

  /** Lets another node take over immediately. */
  async resign(): Promise<void> {
    if (this.#held === undefined) return;
    const value = encodeSteward({ nodeId: '', turn: this.#held.turn });
    const compares = [this.compare()];
    this.#held = undefined;
    await this.#deps.kv.txn({ compares, success: [{ kind: 'put', key, value }] });
  }
}

function encodeSteward({ nodeId, turn }: Steward): Uint8Array {
  return encodeJsonRow({ version: 1, node: nodeId, turn });
}

function decodeSteward(value: Uint8Array): Steward {
  const { node, turn } = decodeJsonRow(value) as { readonly node: string; readonly turn: number };
  return { nodeId: node, turn };
}
