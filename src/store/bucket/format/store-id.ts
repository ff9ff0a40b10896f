// Sees to it that a bucket and the metadata that orders its objects belong together. Both have the same id. A bucket whose metadata is
// another, or lost, is refused before anything in it is touched.

import { CairnError } from '../../../base/errors.js';
import { type Random, uniqueName } from '../../../base/random.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import { absent, prefixRange, textKey } from '../../../meta/keys.js';
import type { KvStore } from '../../../meta/kv.js';
import type { StoreReport } from '../../cas/store-report.js';
import { lastChangeKey, orderPrefix, storeIdKey } from './commit-log-rows.js';
import { logFolder, sessionOf } from './log-names.js';

const storeObject = 'CAIRN';

export interface StoreIdDeps {
  readonly kv: Pick<KvStore, 'get' | 'range' | 'txn'>;
  readonly objects: Pick<ObjectStore, 'get' | 'put' | 'list'>;
  readonly report: StoreReport;
  readonly random: Random;
  /** Metadata that knows of no bucket takes this one, with all that it has: somebody is going to rebuild it. */
  readonly takesBucket?: boolean | undefined;
}

/** Makes the bucket a store if neither it nor the metadata knows of one. `failed_precondition` if they do not belong together. */
export async function ensureStoreId(deps: StoreIdDeps): Promise<string> {
  const { kv, objects, random, report, takesBucket = false } = deps;
  const found = await readBucketId(objects);
  const known = await kv.get(storeIdKey);
  if (known === undefined) {
    if (!takesBucket && (found !== undefined || (await findSession(objects, async () => true)))) {
      throw new CairnError(
        'failed_precondition',
        `the bucket has blobs that this metadata does not know (store ${found ?? 'unknown'}): use the metadata that they were stored with, ` +
          'or another folder; if that metadata is lost, `cairn rebuild` makes it anew from the bucket',
      );
    }
    await kv.txn({
      compares: [absent(storeIdKey)],
      success: [{ kind: 'put', key: storeIdKey, value: textKey(found ?? uniqueName(random)) }],
    });
    return ensureStoreId(deps);
  }
  const id = new TextDecoder().decode(known.value);
  if (found === id) return id;
  if (found !== undefined) {
    throw new CairnError(
      'failed_precondition',
      `the bucket has the blobs of another store (${found}, not ${id}): name the one that belongs to this metadata`,
    );
  }
  const hasObjects = (await kv.range(prefixRange(textKey(`${orderPrefix}log/`)), { limit: 1 })).items.length > 0;
  const write = () => objects.put(storeObject, [textKey(`CAIRN bucket\nstore ${id}\nformat 1\n`)]);
  if (!hasObjects) {
    await write();
    return id;
  }
  // Sessions have random names, so one that both know identifies the bucket as well as its id does.
  if (!(await findSession(objects, async (session) => (await kv.get(lastChangeKey(session))) !== undefined))) {
    throw new CairnError(
      'failed_precondition',
      `the bucket has none of the objects that this metadata names (store ${id}): check its name and prefix`,
    );
  }
  report('error', `the bucket has lost its object ${storeObject}: remove any lifecycle rule that expires objects`, {});
  await write().catch((err: unknown) => report('warn', `the object ${storeObject} was not written again`, { err }));
  return id;
}

/** Whether the log has an object of a session that passes the test. */
async function findSession(
  objects: Pick<ObjectStore, 'list'>,
  test: (session: string) => Promise<boolean>,
): Promise<boolean> {
  const tested = new Set<string>();
  for await (const { name } of objects.list(logFolder)) {
    const session = sessionOf(name);
    if (!tested.has(session) && (await test(session))) return true;
    tested.add(session);
  }
  return false;
}

/** `failed_precondition` if the blobs that this metadata speaks of are in a bucket. For nodes that would not look there. */
export async function refuseWithoutBucket(kv: Pick<KvStore, 'get'>): Promise<void> {
  if ((await kv.get(storeIdKey)) === undefined) return;
  const message = 'this metadata belongs to blobs in an object store: say which with --store';
  throw new CairnError('failed_precondition', message);
}

/** Undefined where there is no store yet. */
async function readBucketId(objects: Pick<ObjectStore, 'get'>): Promise<string | undefined> {
  const bytes = await objects.get(storeObject);
  if (bytes === undefined) return undefined;
  const [, id, format] =
    /^CAIRN bucket\nstore ([0-9a-f]{32})\nformat (\d+)\n/.exec(Buffer.from(bytes).toString()) ?? [];
  if (id === undefined)
    throw new CairnError('failed_precondition', `the bucket has a ${storeObject} that is not Cairn's`);
  if (format !== '1') throw new CairnError('failed_precondition', 'the bucket was written by a newer Cairn');
  return id;
}
