// cairn.v1.TierService: what this server offers to the tiers in front of it. A tier is an ordinary client, so the
// service grants nothing that the gateways would not: it verifies aliases, and stamps keys with this server's time.

import { createHash } from 'node:crypto';
import type { ServiceImpl } from '@connectrpc/connect';
import { concurrently } from '../../../base/async/concurrently.js';
import { blobPieces } from '../../../base/blob-pieces.js';
import type { Durability, NamedBlobs } from '../../../base/blob-store.js';
import { type BlobHash, hashesEqual, hashHex, toHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import type { KeyRecord, KeyRecordStore } from '../../../base/key-record-store.js';
import type { LfsAccess } from '../../../base/lfs-access.js';
import { limits } from '../../../base/limits.js';
import { holdBlob, withReadable } from '../../../base/readable-blobs.js';
import type { TierService } from '../../../gen/cairn/v1/tier_service_pb.js';
import { type CacheKey, decodeCacheKey, deletedAt, nameOfKey } from '../../../names/cache-key/cache-key.js';
import type { CacheKeyWriter } from '../../../names/cache-key/cache-key-writer.js';
import { refuseMalformed } from '../../../names/cache-key/merge-key-records.js';
import { decodeTarget, encodeAlias, isAlias } from '../../../names/cache-key/target.js';
import type { Authorizer } from '../../auth/authorizer.js';
import { allows, allowsAnywhere, type DataOperation } from '../../auth/grants.js';
import { authorizeKey } from '../../auth/key-access.js';
import { isUploaderId, mayReadObject, recordUploads } from '../../auth/object-access.js';
import { needsName, operations, type Principal } from '../../auth/principal.js';
import { refuseTooMany } from '../blobs/missing-digests.js';
import { callerKey, principalKey } from '../call/call-state.js';
import { toSettingsMessage } from './access-service.js';
import { toWireGrants } from './account-messages.js';

export interface TierServiceDeps {
  readonly blobs: NamedBlobs;
  readonly keyRecords: KeyRecordStore;
  readonly lfsAccess: LfsAccess;
  readonly keyWriter: Pick<CacheKeyWriter, 'set' | 'delete'>;
  readonly authorizer: Pick<Authorizer, 'admit' | 'isOpen'>;
  readonly gateways: readonly string[];
  /** The fields of the same names in `ListTiersResponse` and `GetUpstreamInfoResponse`. */
  describe(): {
    readonly tierIds: readonly string[];
    readonly clusterId: string;
    readonly credentialsVersion: string;
    readonly leaseSeconds: number;
    readonly durability: Durability;
    readonly isCutOff: boolean;
    readonly hasPublicNamespaces: boolean;
  };
}

const none = new Uint8Array(0);

export function tierService(deps: TierServiceDeps): ServiceImpl<typeof TierService> {
  const { authorizer, keyRecords, blobs } = deps;
  return {
    listTiers: () => ({ tierIds: [...deps.describe().tierIds] }),
    getUpstreamInfo(_request, { values }) {
      const { clusterId, credentialsVersion, leaseSeconds, durability, isCutOff, hasPublicNamespaces } =
        deps.describe();
      return {
        clusterId,
        credentialsVersion,
        leaseSeconds,
        isCutOff,
        isDurable: durability === 'disk',
        hasAccounts: !authorizer.isOpen(),
        hasPublicNamespaces,
        gateways: [...deps.gateways],
        operations: operations.filter((each) => allowsAnywhere(values.get(principalKey), each as DataOperation)),
      };
    },
    async getCaller({ authorization }, { values }) {
      try {
        const caller = {
          authorization: authorization || undefined,
          address: values.get(callerKey).address,
          certificateName: undefined,
        };
        const found = await authorizer.admit(caller, authorization === '' ? 'read:name' : 'account');
        const { name, roles, session, grants, settings = [], expiresAt = 0 } = found;
        return {
          account: name,
          roles: [...roles],
          operations: [...found.operations],
          expiresAtMs: BigInt(expiresAt),
          grants: toWireGrants(grants),
          settings: settings.map(toSettingsMessage),
          ...(session && { sessionKind: session.kind, sessionId: session.id }),
        };
      } catch (error) {
        if (!(error instanceof CairnError) || !['unauthenticated', 'overloaded'].includes(error.code)) throw error;
        return { refusalCode: error.code, refusalMessage: error.message };
      }
    },
    async readKeys({ keys }, { values }) {
      refuseTooMany(keys.length, limits.keyRecordsInResponseCountMax, 'keys');
      const principal = values.get(principalKey);
      const hashes = keys.map(toHash);
      const found = await keyRecords.read(hashes);
      const { isCutOff } = deps.describe();
      const objects = await findLfsObjects(deps, principal, hashes, found);
      const live = found.map((record) => (record && isServed(record, principal) ? record : undefined));
      for (const object of objects) if (!mayReadObject(principal, object)) live[object.index] = undefined;
      const targets = live.flatMap((record) => (record ? [decodeTarget(record).hash] : []));
      const held = await blobs.stat(targets, { intent: 'hold', protection: 'use' });
      const stats = (await withReadable(targets, held, (some) => blobs.stat(some))).values();
      return {
        values: live.map((record) => (record && stats.next().value ? record : none)),
        isCutOff,
        lfsReaders: objects.filter(({ index }) => live[index] !== undefined),
      };
    },
    async writeKeys(request, { values, signal }) {
      refuseTooMany(request.records.length, limits.keyRecordsInResponseCountMax, 'records');
      const records = request.records.map(({ key, value }) => ({ key: toHash(key), bytes: value }));
      refuseMalformed(records);
      const { uploader } = request;
      if (uploader !== '' && !isUploaderId(uploader)) {
        throw new CairnError('invalid_argument', 'uploader must be 32 lower-case hex digits');
      }
      const principal = values.get(principalKey);
      const written = await concurrently(records, limits.batchConcurrencyMax, signal, (record) => {
        const cacheKey = decodeCacheKey(record.bytes);
        return cacheKey ? writeKey(deps, record, cacheKey, principal) : writeAlias(deps, record, signal);
      });
      const keys = records.map(({ key }) => key);
      const findObjects = () => findLfsObjects(deps, principal, keys, written);
      // An alias has the blob's BLAKE3 hash, which is as good as its bytes.
      const oids = (await findObjects()).map(({ index }) => keys[index]!);
      await recordUploads(deps.lfsAccess, principal, oids);
      if (uploader !== '') for (const oid of oids) await deps.lfsAccess.addUploader(oid, uploader);
      return {
        values: written.map((record) => record ?? none),
        lfsReaders: oids.length > 0 ? await findObjects() : [],
      };
    },
  };
}

/** Returns an `LfsReaders` message for each record that is the alias of a recorded object. */
async function findLfsObjects(
  { lfsAccess, authorizer }: TierServiceDeps,
  principal: Principal,
  keys: readonly BlobHash[],
  records: readonly (Uint8Array | undefined)[],
) {
  const indexes = records.flatMap((record, index) => (record && isAlias(record) ? [index] : []));
  if (indexes.length === 0 || authorizer.isOpen()) return [];
  const found = await lfsAccess.readersOf(indexes.map((index) => keys[index]!));
  return found.flatMap((readers, at) => {
    if (readers === undefined) return [];
    const repositories = readers.repositories.filter((name) => allows(principal, 'read', name));
    return [{ index: indexes[at]!, repositories, uploaders: [...readers.uploaders] }];
  });
}

/** A key that the caller may not read looks absent. */
function isServed(record: Uint8Array, principal: Principal): boolean {
  if (deletedAt(record) !== undefined) return false;
  const cacheKey = needsName(principal, 'read') ? decodeCacheKey(record) : undefined;
  return cacheKey === undefined || allows(principal, 'read', nameOfKey(cacheKey));
}

async function writeKey(
  { gateways, keyWriter, keyRecords, blobs }: TierServiceDeps,
  { key }: KeyRecord,
  cacheKey: CacheKey,
  principal: Principal,
): Promise<Uint8Array | undefined> {
  const { namespace, blob, details } = cacheKey;
  if (!gateways.some((gateway) => namespace.startsWith(`${gateway}/`))) {
    throw new CairnError('failed_precondition', `no gateway serves the namespace ${JSON.stringify(namespace)}`);
  }
  authorizeKey(principal, blob === undefined ? 'delete' : 'write', cacheKey);
  if (blob === undefined) {
    await keyWriter.delete(cacheKey);
    return undefined;
  }
  const stat = await holdBlob(blobs, blob.hash);
  if (stat?.size !== blob.size) throw new CairnError('not_found', `blob ${hashHex(blob.hash)} not found`);
  await keyWriter.set(cacheKey, blob, details);
  const [stored] = await keyRecords.read([key]);
  return stored && deletedAt(stored) === undefined ? stored : undefined;
}

async function writeAlias(
  { blobs, keyRecords }: TierServiceDeps,
  { key, bytes }: KeyRecord,
  signal: AbortSignal,
): Promise<Uint8Array | undefined> {
  const handle = await blobs.open(decodeTarget(bytes).hash);
  if (handle === undefined) return undefined;
  try {
    const alias = encodeAlias(handle.digest);
    const [known] = await keyRecords.read([key]);
    if (known !== undefined && hashesEqual(decodeTarget(known).hash, handle.digest.hash)) return alias;
    const sha256 = createHash('sha256');
    for await (const piece of blobPieces(handle)) {
      signal.throwIfAborted();
      sha256.update(piece);
    }
    if (!hashesEqual(sha256.digest(), key)) {
      throw new CairnError(
        'digest_mismatch',
        `the SHA-256 of blob ${hashHex(handle.digest.hash)} is not ${hashHex(key)}`,
      );
    }
    await keyRecords.keep([{ key, bytes: alias }]);
    return alias;
  } finally {
    await handle.close();
  }
}
