// The reports that nodes send to the placement controller, as metadata rows `cluster/moved/NODE/PARTITION`. The
// transaction that applies a report to the placement also deletes it.

import { textKey } from '../../../meta/keys.js';

/**
 * - `filled`: the joining node has finished its backfill.
 * - `left`: the leaving node has finished its hand-off.
 * - `stray`: the node has blobs of a partition that does not name it.
 */
export const moveOutcomes = ['filled', 'left', 'stray'] as const;
export type MoveOutcome = (typeof moveOutcomes)[number];

export interface MoveReport {
  readonly nodeId: string;
  readonly partition: number;
  readonly outcome: MoveOutcome;
}

export const movedPrefix = 'cluster/moved/';

export function movedKey({ nodeId, partition }: Omit<MoveReport, 'outcome'>): string {
  return `${movedPrefix}${nodeId}/${partition}`;
}

/** Returns undefined for another kind of row, or for an outcome that only a later release knows. */
export function decodeMoveReport({ key, value }: { readonly key: Uint8Array; readonly value: Uint8Array }) {
  const [, nodeId, partition] = /^cluster\/moved\/([^/]+)\/(\d+)$/.exec(Buffer.from(key).toString()) ?? [];
  const outcome = moveOutcomes.find((each) => each === Buffer.from(value).toString());
  if (nodeId === undefined || outcome === undefined) return undefined;
  return { nodeId, partition: Number(partition), outcome } satisfies MoveReport;
}

export function encodeOutcome(outcome: MoveOutcome): Uint8Array {
  return textKey(outcome);
}
