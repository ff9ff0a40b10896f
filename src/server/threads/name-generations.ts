// Counters in shared memory that void the names that workers have cached. File names, file ids and tree names share the
// counters by their hashes, so a change voids its own name, and rarely another. The first counter voids all, and the last one
// counts the changes of public names.

import { nextTurn } from '../../base/clock.js';
import { compareKeys, prefixRange, textKey } from '../../meta/keys.js';
import type { KeyRange } from '../../meta/kv.js';
import type { ChangedKeys } from '../../meta/kv-state.js';

export const nameCountersCount = 65_538;

export type IsPublic = (name: string) => boolean;

/** Changes whenever a row of this name or id may have changed. */
export function generationOf(counters: Int32Array, name: string): number {
  return Atomics.load(counters, 0) + Atomics.load(counters, counterOf(name));
}

/** Changes whenever the row of a public file's name, or a public tree's version, may have changed. */
export function generationOfPublic(counters: Int32Array): number {
  return Atomics.load(counters, 0) + Atomics.load(counters, nameCountersCount - 1);
}

/** Call this after rows of files or trees were written, whether by their services or by a direct edit of the metadata. */
export function voidNames(counters: Int32Array, written: KeyRange, isPublic: IsPublic): void {
  const key = Buffer.from(written.start).toString();
  // No cached result depends on these rows.
  if (written.end === undefined && /^(?:file\/count|(?:file|tree)\/deleted)\//.test(key)) return;
  const name = nameOf(key, written.end);
  Atomics.add(counters, name === undefined ? 0 : counterOf(name), 1);
  if (name !== undefined && isPublic(name)) Atomics.add(counters, nameCountersCount - 1, 1);
}

/**
 * Returns the read barrier of a Raft group: it resolves when the counters reflect every change that any node acknowledged
 * before the call. One round is in flight at a time. The calls that arrive meanwhile share the next, or its failure.
 */
export function nameBarrier(
  counters: Int32Array,
  changedKeys: (after: number) => Promise<ChangedKeys>,
  isPublic: IsPublic,
): () => Promise<void> {
  let seen = 0;
  let current: Promise<void> | undefined;
  let next: Promise<void> | undefined;
  const round = async () => {
    const { revision, keys } = await changedKeys(seen);
    if (keys === undefined) Atomics.add(counters, 0, 1);
    for (const key of keys ?? [])
      if (/^(file|tree)\//.test(key)) voidNames(counters, { start: textKey(key) }, isPublic);
    seen = revision;
  };
  const afterCurrent = async () => {
    try {
      await current;
      await new Promise<void>(nextTurn);
    } finally {
      [current, next] = [undefined, undefined];
    }
    current = round().finally(() => {
      current = undefined;
    });
    return current;
  };
  return () => {
    next ??= afterCurrent();
    return next;
  };
}

/** Undefined unless all keys from `start` to `end` belong to one name. */
function nameOf(start: string, end: Uint8Array | undefined): string | undefined {
  const versions = /^(?:file|tree)\/version\/([^/]+)\//.exec(start);
  if (versions === null)
    return end === undefined ? /^(?:file\/(?:name|id)|tree\/name)\/(.*)/s.exec(start)?.[1] : undefined;
  const last = prefixRange(textKey(versions[0])).end!;
  const isWithin = end === undefined || (compareKeys(end, last) <= 0 && compareKeys(end, textKey(start)) > 0);
  // In these keys, a tree's name has `@` for each slash.
  return isWithin ? versions[1]!.replaceAll('@', '/') : undefined;
}

/** FNV-1a. A collision only costs a lookup. */
function counterOf(name: string): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < name.length; at++) hash = Math.imul(hash ^ name.charCodeAt(at), 0x01000193);
  return 1 + (((hash ^ (hash >>> 16)) >>> 0) % (nameCountersCount - 2));
}
