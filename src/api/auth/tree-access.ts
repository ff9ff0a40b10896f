// What a caller learns about the versions of a named tree. One that may only write learns of nothing but its own content.

import { withheldHash } from '../../base/digest.js';
import type { Writer } from '../../base/names/writer.js';
import type { NamedTree } from '../../names/tree/tree-name-rows.js';
import { allows } from './grants.js';
import { authorizeName, type Principal } from './principal.js';
import { seesDigests } from './visible-hash.js';
import { writerOf } from './writers.js';

/** The writer of an edit has not sent all of its version. */
export function visibleVersion(principal: Principal, named: NamedTree): NamedTree {
  if (seesDigests(principal, named.name, named.isEdit ? undefined : named.writer)) return named;
  return { ...named, tree: withheldHash, host: '', omissions: undefined, writer: undefined, message: undefined };
}

/** The result of a call that has set this path of a tree. The version may be that of another writer, but with the caller's content. */
export function visibleEdit(principal: Principal, named: NamedTree, path: string): NamedTree {
  const visible = visibleVersion(principal, named);
  if (path === '') return { ...visible, tree: named.tree };
  if (allows(principal, 'read', named.name)) return visible;
  return { ...visibleVersion(principal, { ...named, isEdit: true }), itemCount: 0, fileBytes: 0 };
}

/** The caller's part of an edit. A limit on the removals would tell their number, so it needs the right to read. */
export function editorOf(
  principal: Principal,
  name: string,
  removedCountMax?: number,
): { readonly writer: Writer | undefined; readonly removals: { readonly countMax: number } | undefined } {
  if (removedCountMax !== undefined) authorizeName(principal, 'read', name);
  const removals = allows(principal, 'read', name) ? { countMax: removedCountMax ?? Infinity } : undefined;
  return { writer: writerOf(principal), removals };
}
