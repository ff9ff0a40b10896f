// Compares the objects of the log that are in the bucket with those that the metadata names. What only the bucket has was left by servers
// that were killed; or it is what the metadata has forgotten, since it was restored from an older backup. The names of the objects tell.

import { CairnError } from '../../../base/errors.js';
import type { ObjectStore, StoredObject } from '../../../lib/object-store/object-store.js';
import { prefixRange, textKey } from '../../../meta/keys.js';
import type { KeyValue, KvStore } from '../../../meta/kv.js';
import { decodeReplaced } from '../delete/dead-objects.js';
import {
  decodeNumber,
  lastChangeKey,
  lastChangePrefix,
  nameAfter,
  objectKey,
  replacedPrefix,
  sessionKey,
  sessionsPrefix,
} from '../format/commit-log-rows.js';
import { changesBefore, logFolder, sessionOf } from '../format/log-names.js';
import type { SharedOrder } from '../log/commit-log.js';
import { readInlineObject } from '../log/inline-objects.js';
import type { LogObject, ObjectRows } from '../log/object-rows.js';

export interface InventoryDeps {
  readonly kv: Pick<KvStore, 'get' | 'range'>;
  readonly objects: Pick<ObjectStore, 'list' | 'get'>;
  readonly order: SharedOrder;
  readonly rows: ObjectRows;
}

export interface Inventory {
  /** Objects of sessions that are over, which the metadata neither names nor has named. */
  readonly unnamed: readonly StoredObject[];
  /** Named, and not in the bucket. */
  readonly missing: readonly LogObject[];
  /** Named, and not in the bucket, but whole in the metadata. */
  readonly inline: readonly string[];
  /** The bucket has what was made after anything that the metadata knows. */
  readonly isNewer: boolean;
}

/** Lists the log, and reads nothing of it. Fails with `unavailable` when this node's session ends meanwhile. */
export async function takeInventory(deps: InventoryDeps): Promise<Inventory> {
  const { kv, objects, order, rows } = deps;
  const lastChanges = new Map<string, number>();
  for await (const { key, value } of itemsBelow(kv, lastChangePrefix)) {
    lastChanges.set(nameAfter(lastChangePrefix, key), decodeNumber(value));
  }
  // Read after those, so that what is not live now is over.
  const live = new Set<string>();
  for await (const { key } of itemsBelow(kv, sessionsPrefix)) live.add(nameAfter(sessionsPrefix, key));
  // From now on this node knows all that the others have done.
  await order.catchUp();
  const seen = new Set<string>();
  const found: StoredObject[] = [];
  let isNewer = false;
  for await (const object of objects.list(logFolder)) {
    if (order.isOver) throw new CairnError('unavailable', 'this node is joining the others anew: try again');
    const { name } = object;
    const session = sessionOf(name);
    if (rows.has(name)) seen.add(name);
    if (rows.has(name) || live.has(session)) continue;
    let last = lastChanges.get(session);
    if (last === undefined || last < changesBefore(name)) {
      // It may have begun just now, or have done something before it ended.
      const isNew = last === undefined;
      last = await readLastChange(kv, session);
      lastChanges.set(session, last);
      if (isNew && last >= 0) {
        live.add(session);
        continue;
      }
    }
    found.push(object);
    isNewer ||= last < changesBefore(name) || last < 0;
  }
  const replaced = new Set<string>();
  for await (const item of itemsBelow(kv, replacedPrefix)) for (const name of decodeReplaced(item)) replaced.add(name);
  const missing: LogObject[] = [];
  const inline: string[] = [];
  for (const object of [...rows.objects()]) {
    const { name } = object;
    const isMissing = !seen.has(name) && (await objects.get(name, { start: 0, end: 1 })) === undefined;
    if (!isMissing) continue;
    if ((await readInlineObject(kv, name)) !== undefined) inline.push(name);
    // Another node may have packed and deleted it just now.
    else if ((await kv.get(objectKey(name))) !== undefined) missing.push(object);
  }
  return { unnamed: found.filter(({ name }) => !rows.has(name) && !replaced.has(name)), missing, inline, isNewer };
}

/** The number of the session's last change; -1 if the metadata does not know the session. */
async function readLastChange(kv: Pick<KvStore, 'get'>, session: string): Promise<number> {
  const row = await kv.get(lastChangeKey(session));
  return row === undefined ? -1 : decodeNumber(row.value);
}

/** Whether the session has been there, and will not come back. */
export async function isSessionOver(kv: Pick<KvStore, 'get'>, session: string): Promise<boolean> {
  return (await readLastChange(kv, session)) >= 0 && (await kv.get(sessionKey(session))) === undefined;
}

async function* itemsBelow(kv: Pick<KvStore, 'range'>, prefix: string): AsyncGenerator<KeyValue> {
  const range = prefixRange(textKey(prefix));
  let after: Uint8Array | undefined;
  for (let more = true; more; ) {
    const page = await kv.range(range, { after });
    yield* page.items;
    after = page.items.at(-1)?.key;
    more = page.more;
  }
}
