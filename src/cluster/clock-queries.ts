// Reads the clock of another node through the metadata, for nodes that cannot call each other. The asking node empties
// the other's row, and that node replaces it with its time. It does so by compare-and-swap, so a time that follows a
// query was read after that query. No row is written while nobody asks.

import type { Clock } from '../base/clock.js';
import { CairnError } from '../base/errors.js';
import type { FollowedRows } from '../meta/followed-rows.js';
import { decodeJsonRow, encodeJsonRow } from '../meta/json-row.js';
import { present, textKey, unchanged } from '../meta/keys.js';
import type { KvStore } from '../meta/kv.js';
import { clocksPrefix, nodesPrefix } from './node-rows.js';

export interface ClockQueriesDeps {
  readonly kv: Pick<KvStore, 'txn'>;
  /** The rows under `cluster/`. */
  readonly rows: Pick<FollowedRows, 'get' | 'onChange'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly nodeId: string;
}

export class ClockQueries {
  constructor(private readonly deps: ClockQueriesDeps) {}

  /** Responds to the other nodes, until the returned function is called. */
  serve(): () => void {
    const { kv, rows, clock, nodeId } = this.deps;
    const name = clocksPrefix + nodeId;
    let [isWriting, answered] = [false, 0];
    const respond = () => {
      const query = rows.get(name);
      if (isWriting || query === undefined || query.value.length > 0 || query.revision === answered) return;
      [isWriting, answered] = [true, query.revision];
      const value = encodeJsonRow({ version: 1, time: clock.now() });
      // After a failure the other node asks again.
      void kv
        .txn({ compares: [unchanged(query.key, query)], success: [{ kind: 'put', key: query.key, value }] })
        .catch(() => {})
        .then(() => {
          isWriting = false;
          respond();
        });
    };
    respond();
    return rows.onChange(respond);
  }

  /** In Unix milliseconds. Waits until `signal` aborts for a node that has stopped. */
  async timeOf(nodeId: string, signal: AbortSignal): Promise<number> {
    const { kv, rows } = this.deps;
    const name = clocksPrefix + nodeId;
    const { succeeded, revision } = await kv.txn({
      compares: [present(textKey(nodesPrefix + nodeId))],
      success: [{ kind: 'put', key: textKey(name), value: new Uint8Array(0) }],
    });
    const response = await new Promise<Uint8Array | undefined>((resolve) => {
      const check = () => {
        const row = rows.get(name);
        const isResponse = succeeded && row !== undefined && row.revision > revision && row.value.length > 0;
        if (!isResponse && succeeded && !signal.aborted) return;
        unsubscribe();
        resolve(isResponse ? row.value : undefined);
      };
      const unsubscribe = rows.onChange(check);
      signal.addEventListener('abort', check, { once: true });
      check();
    });
    if (response === undefined) throw new CairnError('unavailable', `${nodeId} has not reported its time`);
    return (decodeJsonRow(response) as { readonly time: number }).time;
  }
}
