// Compares the log objects in the bucket with those registered in the metadata. An unregistered object is either an
// orphan of a crashed server, or a commit that the metadata lost in a restore. The change counts in object names
// distinguish the two.

import { forEachInTurns } from '../../../base/async/for-each-in-turns.js';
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
import type { CommitLog } from '../log/commit-log.js';
import { readInlineObject } from '../log/inline-objects.js';
import type { LogObject, ObjectRows } from '../log/object-rows.js';
import { ObjectSet } from './object-set.js';

export interface InventoryDeps {
  readonly kv: Pick<KvStore, 'get' | 'range'>;
  readonly objects: Pick<ObjectStore, 'list' | 'get'>;
  readonly commitLog: CommitLog;
  readonly rows: ObjectRows;
}

export interface Inventory {
  /** Objects of ended sessions that are neither registered nor dead. */
  readonly unregistered: readonly StoredObject[];
  /** Listed in the metadata for deletion. */
  readonly dead: Pick<ObjectSet, 'has'>;
  /** Registered but absent from the bucket. */
  readonly missing: readonly LogObject[];
  /** Registered and absent from the bucket, but inlined in the metadata. */
  readonly inline: readonly string[];
  /** Whether the bucket has objects that are newer than the metadata. */
  readonly isNewer: boolean;
}

/** Lists the log objects without reading them. Fails with `unavailable` if this node's session ends meanwhile. */
export async function takeInventory(deps: InventoryDeps): Promise<Inventory> {
  const { kv, objects, commitLog, rows } = deps;
  const lastChanges = new Map<string, number>();
  for await (const { key, value } of itemsBelow(kv, lastChangePrefix)) {
    lastChanges.set(nameAfter(lastChangePrefix, key), decodeNumber(value));
  }
  // Read after the change counts, so that a session with a count that is not live has ended.
  const live = new Set<string>();
  for await (const { key } of itemsBelow(kv, sessionsPrefix)) live.add(nameAfter(sessionsPrefix, key));
  // Apply everything that the ended sessions have committed.
  await commitLog.catchUp();
  const dead = new ObjectSet();
  const readDead = async (after: number) => {
    for await (const item of itemsBelow(kv, replacedPrefix)) {
      if (item.revision > after) for (const name of decodeReplaced(item)) dead.add(name);
    }
  };
  const { applied } = commitLog;
  await readDead(0);
  const seen = new Set<string>();
  const found: StoredObject[] = [];
  let isNewer = false;
  for await (const object of objects.list(logFolder)) {
    if (commitLog.hasEnded) throw new CairnError('unavailable', "this node's session has ended; try again");
    const { name } = object;
    const session = sessionOf(name);
    if (rows.has(name)) seen.add(name);
    if (rows.has(name) || live.has(session) || dead.has(name)) continue;
    let last = lastChanges.get(session);
    if (last === undefined || last < changesBefore(name)) {
      // The session may have just begun, or made more changes before it ended.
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
  await readDead(applied);
  const missing: LogObject[] = [];
  const inline: string[] = [];
  const unseen: LogObject[] = [];
  await forEachInTurns(rows.objects(), (object) => void (seen.has(object.name) || unseen.push(object)));
  for (const object of unseen) {
    const { name } = object;
    const isMissing = rows.has(name) && (await objects.get(name, { start: 0, end: 1 })) === undefined;
    if (!isMissing) continue;
    if ((await readInlineObject(kv, name)) !== undefined) inline.push(name);
    // Another node may have packed and deleted it just now.
    else if ((await kv.get(objectKey(name))) !== undefined) missing.push(object);
  }
  return {
    unregistered: found.filter(({ name }) => !rows.has(name) && !dead.has(name)),
    dead,
    missing,
    inline,
    isNewer,
  };
}

/** The number of the session's last change; -1 if the metadata does not know the session. */
async function readLastChange(kv: Pick<KvStore, 'get'>, session: string): Promise<number> {
  const row = await kv.get(lastChangeKey(session));
  return row === undefined ? -1 : decodeNumber(row.value);
}

/** Whether the metadata knows the session and it has ended. */
export async function isSessionOver(kv: Pick<KvStore, 'get'>, session: string): Promise<boolean> {
  return (await readLastChange(kv, session)) >= 0 && (await kv.get(sessionKey(session))) === undefined;
}

async function* itemsBelow(kv: Pick<KvStore, 'range'>, prefix: string): AsyncGenerator<KeyValue> {
  const range = prefixRange(textKey(prefix));
  let after: Uint8Array | undefined;
  for (let more = true; more;) {
    const page = await kv.range(range, { after });
    yield* page.items;
    after = page.items.at(-1)?.key;
    more = page.more;
  }
}
