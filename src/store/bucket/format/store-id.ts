// Pairs a bucket with its metadata by a store id that both hold. A bucket whose metadata is different or lost is
// refused before anything in it is changed. The object with the id also names the format. Format 1 is a subset
// of format 2, so a writer raises it when it opens the bucket.

import { CairnError } from '../../../base/errors.js';
import { type Random, uniqueName } from '../../../base/random.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import { absent, keyText, prefixRange, textKey } from '../../../meta/keys.js';
import type { KvStore } from '../../../meta/kv.js';
import type { StoreReport } from '../../cas/store-report.js';
import { commitLogPrefix, lastChangeKey, storeIdKey } from './commit-log-rows.js';
import { logFolder, sessionOf } from './log-names.js';

export const storeObject = 'CAIRN';
const [plainFormat, encodedFormat] = ['1', '2'];

export interface StoreIdDeps {
  readonly kv: Pick<KvStore, 'get' | 'range' | 'txn'>;
  readonly objects: Pick<ObjectStore, 'get' | 'put' | 'list'>;
  readonly report: StoreReport;
  readonly random: Random;
  /** Lets metadata without a store id adopt a bucket that has data, ahead of a rebuild. */
  readonly adoptsBucket?: boolean | undefined;
  /** The caller only reads, so the bucket keeps its format. */
  readonly isReader?: boolean | undefined;
}

/** Initializes a new store if neither side has an id. Fails with `failed_precondition` if they do not match. */
export async function ensureStoreId(deps: StoreIdDeps): Promise<string> {
  const { kv, objects, random, report, adoptsBucket = false } = deps;
  const { id: found, format } = (await readStoreObject(objects)) ?? {};
  const known = await kv.get(storeIdKey);
  if (known === undefined) {
    if (!adoptsBucket && (found !== undefined || (await findSession(objects, async () => true)))) {
      throw new CairnError(
        'failed_precondition',
        `the bucket has blobs that this metadata does not know (store ${found ?? 'unknown'}): use the metadata that they were stored with, ` +
          'or another folder; if that metadata is lost, run `cairn rebuild` to recreate it from the bucket',
      );
    }
    await kv.txn({
      compares: [absent(storeIdKey)],
      success: [{ kind: 'put', key: storeIdKey, value: textKey(found ?? uniqueName(random)) }],
    });
    return ensureStoreId(deps);
  }
  const id = new TextDecoder().decode(known.value);
  const write = () => objects.put(storeObject, [encodeStoreObject(id, encodedFormat)]);
  const rewrite = () =>
    write().catch((err: unknown) => report('warn', `rewriting the object ${storeObject} failed`, { err }));
  if (found === id) {
    // After a failure, a program that knows only format 1 still stops at the version of a table of contents.
    if (format === plainFormat && !deps.isReader) await rewrite();
    return id;
  }
  if (found !== undefined) {
    throw new CairnError(
      'failed_precondition',
      `the bucket has the blobs of another store (${found}, not ${id}): specify the bucket that belongs to this metadata`,
    );
  }
  const hasObjects = (await kv.range(prefixRange(textKey(`${commitLogPrefix}log/`)), { limit: 1 })).items.length > 0;
  if (!hasObjects) {
    await write();
    return id;
  }
  // Session names are random, so a session known to both sides identifies the bucket as well as its id does.
  if (!(await findSession(objects, async (session) => (await kv.get(lastChangeKey(session))) !== undefined))) {
    throw new CairnError(
      'failed_precondition',
      `the bucket has none of the objects that this metadata lists (store ${id}): check its name and prefix`,
    );
  }
  report('error', `the bucket has lost its object ${storeObject}: remove any lifecycle rule that expires objects`, {});
  await rewrite();
  return id;
}

/** Whether any log object was written by a session that passes the test. */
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

/** For nodes without a bucket. Fails with `failed_precondition` if this metadata belongs to one. */
export async function refuseWithoutBucket(kv: Pick<KvStore, 'get'>): Promise<void> {
  if ((await kv.get(storeIdKey)) === undefined) return;
  const message = 'this metadata belongs to blobs in an object store: specify it with --store';
  throw new CairnError('failed_precondition', message);
}

function encodeStoreObject(id: string, format: string): Uint8Array {
  return textKey(`CAIRN bucket\nstore ${id}\nformat ${format}\n`);
}

/** For a bucket that is known to belong to this metadata: the bytes that should replace a lost or damaged object. */
export async function storeObjectRepair({
  kv,
  objects,
}: Pick<StoreIdDeps, 'kv' | 'objects'>): Promise<Uint8Array | undefined> {
  const known = await kv.get(storeIdKey);
  if (known === undefined) return undefined;
  const [encoded, plain] = [encodedFormat, plainFormat].map((format) =>
    encodeStoreObject(keyText(known.value), format),
  );
  const found = await objects.get(storeObject);
  // A new store gets the object when it is first opened.
  if (found === undefined && !(await findSession(objects, async () => true))) return undefined;
  return found && [encoded!, plain!].some((bytes) => Buffer.compare(bytes, found) === 0) ? undefined : encoded;
}

/** Undefined where there is no store yet. */
async function readStoreObject(objects: Pick<ObjectStore, 'get'>) {
  const bytes = await objects.get(storeObject);
  if (bytes === undefined) return undefined;
  const [, id, format] =
    /^CAIRN bucket\nstore ([0-9a-f]{32})\nformat (\d+)\n/.exec(Buffer.from(bytes).toString()) ?? [];
  if (id === undefined)
    throw new CairnError('failed_precondition', `the bucket has an object ${storeObject} that Cairn did not write`);
  if (format === plainFormat || format === encodedFormat) return { id, format };
  throw new CairnError('failed_precondition', 'the bucket was written by a newer Cairn');
}
