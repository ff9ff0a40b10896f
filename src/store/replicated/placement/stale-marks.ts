// Which nodes may lack blobs of which groups, or hold some that were deleted: those that missed a write or a deletion. A row is there
// before the write is answered, and until the node has filled the group. Rows are counted by groups, not by blobs, so they stay few
// however long a node is away.
//
// While a node fills a group, the row holds a name made for that fill. Whoever misses the node then writes the row anew, so the node
// sees at the end that it has to begin again.

import { Batcher } from '../../../base/async/batcher.js';
import { untilTrue } from '../../../base/async/until-true.js';
import type { Clock } from '../../../base/clock.js';
import { limits } from '../../../base/limits.js';
import type { FollowedRows } from '../../../meta/followed-rows.js';
import { textKey } from '../../../meta/keys.js';
import type { Compare, KvStore } from '../../../meta/kv.js';
import { isSilence } from '../peers/node-stores.js';
import type { ClusterMap } from './cluster-map.js';
import { encodeOutcome, movedKey } from './move-reports.js';
import { decodePlacement, placementKey } from './placement.js';

export interface Missed {
  readonly nodeId: string;
  readonly group: number;
}

export interface StaleMarksDeps {
  readonly kv: Pick<KvStore, 'txn'>;
  readonly map: Pick<ClusterMap, 'placementRevision' | 'onChange'>;
  readonly clock: Pick<Clock, 'after'>;
}

export const behindPrefix = 'cluster/behind/';

/** The value of a row that no fill knows of. */
export const missedAgain: Uint8Array = new Uint8Array(0);

export class StaleMarks {
  readonly #kv: Pick<KvStore, 'txn'>;
  readonly #map: Pick<ClusterMap, 'placementRevision' | 'onChange'>;
  readonly #clock: Pick<Clock, 'after'>;
  /** Marks that arrive during a write form the next batch, and fail with it. */
  readonly #batcher = new Batcher<() => readonly Missed[], void>({
    select: (queue) => queue,
    run: async (batch) => {
      await this.#writeAll(batch.map(({ request }) => request));
      for (const { resolve } of batch) resolve();
    },
  });

  constructor({ kv, map, clock }: StaleMarksDeps) {
    this.#kv = kv;
    this.#map = map;
    this.#clock = clock;
  }

  /**
   * Resolves when it is durable that these nodes are behind. `missed` tells which they are by the placement of the moment, and is
   * called again when that has changed.
   */
  async note(missed: () => readonly Missed[]): Promise<void> {
    if (missed().length > 0) await this.#batcher.add(missed);
  }

  async #writeAll(waiting: readonly (() => readonly Missed[])[]): Promise<void> {
    for (let isDone = false; !isDone; ) {
      const { placementRevision } = this.#map;
      const keys = [...new Set(waiting.flatMap((missed) => missed().map(behindKey)))].map(textKey);
      isDone = true;
      // One compare is for the placement.
      const countMax = limits.kvOperationsCountMax - 1;
      for (let at = 0; at < keys.length && isDone; at += countMax) {
        const write = () => this.#write(keys.slice(at, at + countMax), placementRevision);
        // The node that is missed may have led the group that keeps the metadata.
        isDone = await write().catch((error: unknown) => {
          if (!isSilence(error)) throw error;
          return write();
        });
      }
      if (isDone) return;
      const isNewer = () => this.#map.placementRevision !== placementRevision;
      const onChange = (listener: () => void) => this.#map.onChange(listener);
      await untilTrue(isNewer, onChange, this.#clock, limits.placementLagMilliseconds);
    }
  }

  /** Returns false when the placement is another by now. */
  async #write(keys: readonly Uint8Array[], placementRevision: number): Promise<boolean> {
    const isPlaced: Compare = { key: textKey(placementKey), target: 'revision', is: '=', value: placementRevision };
    const isNoted = (key: Uint8Array): Compare => ({ key, target: 'value', is: '=', value: missedAgain });
    // Mostly they are noted already, and nothing is written.
    const found = await this.#kv.txn({ compares: [isPlaced, ...keys.map(isNoted)], success: [] });
    if (found.succeeded) return true;
    const success = keys.map((key) => ({ kind: 'put', key, value: missedAgain }) as const);
    return (await this.#kv.txn({ compares: [isPlaced], success })).succeeded;
  }

  /** The revision since which the node is stale; undefined if it is not. As the metadata has it now, whatever this node has heard of. */
  async staleSince(missed: Missed): Promise<number | undefined> {
    const range = { start: textKey(behindKey(missed)) };
    const [found] = (await this.#kv.txn({ success: [{ kind: 'range', range }] })).results;
    return found?.kind === 'range' ? found.items[0]?.createRevision : undefined;
  }

  /** To be called when a fill begins, with a name of its own. */
  async fillBegins(missed: Missed, fillName: string): Promise<void> {
    const key = textKey(behindKey(missed));
    await this.#kv.txn({ success: [{ kind: 'put', key, value: textKey(fillName) }] });
  }

  /**
   * Returns undefined when the node has missed something since `fillBegins`. Otherwise it is no longer behind, and reports that at once if
   * it was joining: from the revision on that is returned.
   */
  async fillEnds(missed: Missed, fillName: string, isJoining: boolean): Promise<number | undefined> {
    const key = textKey(behindKey(missed));
    const report = { kind: 'put', key: textKey(movedKey(missed)), value: encodeOutcome('filled') } as const;
    const { succeeded, revision } = await this.#kv.txn({
      compares: [{ key, target: 'value', is: '=', value: textKey(fillName) }],
      success: [{ kind: 'delete', range: { start: key } }, ...(isJoining ? [report] : [])],
    });
    return succeeded ? revision : undefined;
  }
}

export function behindKey({ nodeId, group }: Missed): string {
  return `${behindPrefix}${nodeId}/${group}`;
}

/** Undefined for a key of another kind. */
export function missedOfKey(key: Uint8Array): Missed | undefined {
  const [, nodeId, group] = /^cluster\/behind\/([^/]+)\/(\d+)$/.exec(Buffer.from(key).toString()) ?? [];
  return nodeId === undefined ? undefined : { nodeId, group: Number(group) };
}

/** How many groups lack copies, counted for each node that has yet to get them. Nodes that leave a group need none. */
export function countStale(rows: Pick<FollowedRows, 'get' | 'under'>): number {
  const row = rows.get(placementKey);
  const groups = row === undefined ? [] : decodePlacement(row.value).groups;
  const isKept = ({ nodeId, group }: Missed) => {
    const { replicas = [], joining = [] } = groups[group] ?? {};
    return replicas.includes(nodeId) || joining.includes(nodeId);
  };
  return [...rows.under(behindPrefix)].flatMap(({ key }) => missedOfKey(key) ?? []).filter(isKept).length;
}
