// What nodes report to whoever changes the placement, in rows of the metadata: `cluster/moved/NODE/GROUP`. A report is deleted in the
// transaction that changes the placement by it.

import { textKey } from '../../../meta/keys.js';

/**
 * - `filled`: the node has every blob of the group that it was joining.
 * - `left`: it has none any more of the group that it was leaving.
 * - `stray`: it has blobs of a group that does not name it.
 */
export const moveOutcomes = ['filled', 'left', 'stray'] as const;
export type MoveOutcome = (typeof moveOutcomes)[number];

export interface MoveReport {
  readonly nodeId: string;
  readonly group: number;
  readonly outcome: MoveOutcome;
}

export const movedPrefix = 'cluster/moved/';

export function movedKey({ nodeId, group }: Omit<MoveReport, 'outcome'>): string {
  return `${movedPrefix}${nodeId}/${group}`;
}

/** Undefined for a row of another kind, or of a later release. */
export function decodeMoveReport({ key, value }: { readonly key: Uint8Array; readonly value: Uint8Array }) {
  const [, nodeId, group] = /^cluster\/moved\/([^/]+)\/(\d+)$/.exec(Buffer.from(key).toString()) ?? [];
  const outcome = moveOutcomes.find((each) => each === Buffer.from(value).toString());
  if (nodeId === undefined || outcome === undefined) return undefined;
  return { nodeId, group: Number(group), outcome } satisfies MoveReport;
}

export function encodeOutcome(outcome: MoveOutcome): Uint8Array {
  return textKey(outcome);
}
