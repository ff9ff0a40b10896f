// Who looks after the cluster. The steward is the node in the row `cluster/steward`, which it writes again and again. When no
// other node has seen that for a while, by its own clock, one of them takes over and counts up the turn. For a moment two nodes
// may believe that they are the steward. This does no harm: transactions with `compare` fail for the earlier one.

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
  /** Those under `cluster/`. */
  readonly rows: Pick<FollowedRows, 'get' | 'isCurrent'>;
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly nodeId: string;
  /** No other process reaches the metadata. Then this node is the steward, and nobody needs to see that again and again. */
  readonly isAlone: boolean;
}

export interface Steward {
  /** Empty when the last one has resigned. */
  readonly nodeId: string;
  /** Grows with each node that takes over. */
  readonly turn: number;
}

export const stewardKey = 'cluster/steward';
const key = textKey(stewardKey);

export class Stewardship {
  readonly #deps: StewardshipDeps;
  /** What this node has written while it is the steward. */
  #held: { readonly turn: number; readonly value: Uint8Array; readonly renewedAt: number } | undefined;
  /** The row as this node saw it last, and when it saw it first. */
  #seen: { readonly revision: number; readonly at: number } | undefined;

  constructor(deps: StewardshipDeps) {
    this.#deps = deps;
  }

  /** As the metadata says; undefined before the first one. */
  get steward(): Steward | undefined {
    const row = this.#deps.rows.get(stewardKey);
    return row && decodeSteward(row.value);
  }

  /** The turn of this node; undefined unless it is the steward. */
  get turn(): number | undefined {
    const held = this.#held;
    const isFresh = held && this.#deps.clock.monotonic() - held.renewedAt < limits.coordinatorSilenceMillisecondsMax;
    return isFresh ? held.turn : undefined;
  }

  /** Holds in a transaction as long as no other node has taken over. `unavailable` on a node that is not the steward. */
  compare(): Compare {
    if (this.#held === undefined) throw new CairnError('unavailable', 'this node does not look after the cluster');
    return { key, target: 'value', is: '=', value: this.#held.value };
  }

  /** Renews the row, or takes over where that is due. To be called with every heartbeat, and never twice at once. */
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
      // The steward may have renewed its row unseen.
      this.#seen = undefined;
      return;
    }
    const row = rows.get(stewardKey);
    const revision = row?.revision ?? 0;
    if (this.#seen?.revision !== revision) this.#seen = { revision, at: now };
    const last = row && decodeSteward(row.value);
    // A steward of this name is this node before its restart.
    const isRegistered = last !== undefined && rows.get(nodesPrefix + last.nodeId) !== undefined;
    const isVacant = isAlone || !isRegistered || last.nodeId === nodeId;
    if (!isVacant && now - this.#seen.at < limits.coordinatorSilenceMillisecondsMax) return;
    const turn = (last?.turn ?? 0) + 1;
    const value = encodeSteward({ nodeId, turn });
    const { succeeded } = await kv.txn({ compares: [unchanged(key, row)], success: [{ kind: 'put', key, value }] });
    if (succeeded) this.#held = { turn, value, renewedAt: now };
  }

  /** Lets another node take over at once. */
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
