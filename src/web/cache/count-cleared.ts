// Counts what clearing a namespace would delete, from the server's listing of that namespace. This can exceed the figure
// of its row: an `http` namespace also has the results of Bazel and the keys of inner namespaces, which have other rows.

import { resultNamespaceOf } from '../../base/names/namespace.js';
import type { RetentionClient } from '../../client/services/retention-client.js';

export interface ClearedKeys {
  /** The count covers the keys that were written before this time of the server. */
  readonly before: number;
  readonly count: number;
  /** The shares of `count` that belong to other rows, largest first. */
  readonly others: readonly (readonly [row: string, count: number])[];
}

/** `rows` has the names of the table's rows. */
export async function countCleared(
  retention: RetentionClient,
  namespace: string,
  rows: ReadonlySet<string>,
  signal: AbortSignal,
): Promise<ClearedKeys> {
  const before = await retention.cacheKeyTime(namespace, { signal });
  const others = new Map<string, number>();
  let count = 0;
  for await (const { key, writtenAt } of retention.cacheKeys(namespace, { signal })) {
    if (writtenAt >= before) continue;
    count++;
    const row = resultNamespaceOf(namespace, key) ?? innermostRow(rows, namespace, key);
    if (row !== namespace) others.set(row, (others.get(row) ?? 0) + 1);
  }
  return { before, count, others: [...others].sort(([a, aCount], [b, bCount]) => bCount - aCount || (a < b ? -1 : 1)) };
}

function innermostRow(rows: ReadonlySet<string>, namespace: string, key: string): string {
  if (!namespace.startsWith('http/')) return namespace;
  for (let end = key.lastIndexOf('/'); end > 0; end = key.lastIndexOf('/', end - 1)) {
    const inner = `${namespace}/${key.slice(0, end)}`;
    if (rows.has(inner)) return inner;
  }
  return namespace;
}
