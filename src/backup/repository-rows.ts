// The rows that a backup repository keeps about itself (docs/reference/formats.md, "Backups").

import { decodeJsonRow, encodeJsonRow } from '../meta/json-row.js';
import { textKey } from '../meta/keys.js';

/** The tree name whose versions are the snapshots. */
export const backupName = 'backup';
export const ownerKey = textKey('backup/of');
/** Exists from the start of a backup until its prune has finished. */
export const unfinishedKey = textKey('backup/unfinished');
/** Holds the number of a snapshot taken before the server was rolled back. Nothing is pruned while it exists. */
export const newerKey = textKey('backup/newer');

export interface Owner {
  /** The id of the cluster whose backups the repository takes. */
  readonly cluster: string;
  /** The ids of earlier owners, oldest first. */
  readonly former?: readonly string[] | undefined;
  /** The owner has taken the repository back, so the former owners cannot take it over by themselves. */
  readonly isTakenBack?: true | undefined;
}

/** Earlier owners that a repository remembers. */
const formerOwnersCountMax = 64;

/** The owner once `cluster` has the repository. */
export function ownerAfter(owner: Owner, cluster: string): Owner {
  if (owner.cluster === cluster) return owner;
  const others = (owner.former ?? []).filter((id) => id !== cluster);
  return { cluster, former: [...others, owner.cluster].slice(-formerOwnersCountMax) };
}

export function encodeOwner(owner: Owner): Uint8Array {
  return encodeJsonRow({ version: 1, ...owner });
}

export function decodeOwner(value: Uint8Array): Owner {
  return decodeJsonRow(value) as Owner;
}
