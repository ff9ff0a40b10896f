// What the server must have, and the rules of docs/reference/namespaces.md that change it. All functions are pure.

import type { Content } from './contents.js';
import type { Kind, Listed } from './kind.js';

/** A name of one kind. Each has one object. */
export interface Slot {
  readonly kind: Kind;
  readonly name: string;
  /** Empty for a blob. */
  readonly namespace: string;
}

export interface Version {
  readonly content: Content;
  /** Undefined until the auditor has seen it, and for keys and blobs. */
  readonly listed?: Listed | undefined;
  readonly isIncomplete?: boolean | undefined;
  /** It is in the grace period of a move or a restore. */
  readonly isSpared?: boolean;
  /** Something is entitled to remove it at any time: a keep rule, a quota, or the deletion of its blob. */
  readonly mayVanish?: boolean;
  /** A read may fail, because the test has damaged these bytes. */
  readonly mayBeDamaged?: boolean | undefined;
}

/** Oldest first. */
export type Versions = readonly Version[];
export type State = ReadonlyMap<Slot, Versions>;

export interface Settings {
  readonly quotaBytes: number;
  /** 0 for no keep rule. */
  readonly keepLast: number;
  readonly isWriteOnce: boolean;
  readonly isPublic: boolean;
}

export const versionsIn = (state: State, slot: Slot): Versions => state.get(slot) ?? [];

export const changed = (state: State, slot: Slot, versions: Versions): State => new Map(state).set(slot, versions);

export const mapVersions = (state: State, change: (version: Version, slot: Slot) => Version): State =>
  new Map([...state].map(([slot, versions]) => [slot, versions.map((version) => change(version, slot))]));

export const surelyExists = (versions: Versions): boolean => versions.some(({ mayVanish }) => !mayVanish);

/** Those that a rule which keeps the `last` versions does not select. The newest complete version always stays. */
export function surplusOf(versions: Versions, last: number): Versions {
  const complete = versions.findLast(({ isIncomplete }) => !isIncomplete);
  return versions.slice(0, -last).filter((version) => version !== complete);
}

/** With `startsGrace`, the versions that have just become surplus are spared. */
export function underKeepRule(versions: Versions, { keepLast, isWriteOnce }: Settings, startsGrace = false): Versions {
  const surplus = keepLast > 0 && !isWriteOnce ? surplusOf(versions, keepLast) : [];
  return versions.map((version) => {
    if (!surplus.includes(version) || version.isSpared || version.mayVanish) return version;
    return startsGrace ? { ...version, isSpared: true } : { ...version, mayVanish: true };
  });
}

/** The grace period of a restore depends on the rule and on the other versions, so the model drops it when those change. */
export const withoutGrace = (versions: Versions): Versions =>
  versions.map((version) => ({ ...version, isSpared: false }));

const rowBytesMin = 1024;

/** What the names of a namespace count against its quota. */
export function namedBytes(state: State, namespace: string): number {
  let sum = 0;
  for (const [slot, versions] of state) {
    if (slot.namespace !== namespace || slot.kind.family === 'key') continue;
    const sizes = versions.map(({ content }) =>
      slot.kind.name === 'tree' ? Math.max(content.size, rowBytesMin) : content.size,
    );
    sum += Math.max(
      rowBytesMin * sizes.length,
      sizes.reduce((a, b) => a + b, 0),
    );
  }
  return sum;
}

/** An upper bound for what the keys of a namespace count against its quota. */
export function keyBytes(state: State, namespace: string): number {
  const keys = [...state].filter(([slot]) => slot.namespace === namespace && slot.kind.family === 'key');
  return keys.flatMap(([, versions]) => versions).reduce((sum, { content }) => sum + content.size + 4 * rowBytesMin, 0);
}
