// cairn.v1.TierService: what this server offers to the tiers in front of it. A tier is an ordinary client, so the
// service grants nothing that the gateways would not: it verifies aliases, and stamps keys with this server's time.

import { createHash } from 'node:crypto';
import type { HandlerContext } from '@connectrpc/connect';
import { concurrently } from '../../base/async/concurrently.js';
import { hashesEqual, hashHex, toHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { callLimits } from '../../base/limits/call.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { blobPieces } from '../../base/store/blob-pieces.js';
import type { Durability, StatOptions } from '../../base/store/blob-store.js';
import type { KeyRecord } from '../../base/store/key-record-store.js';
import { holdBlob, isReadLookup, withReadable } from '../../base/store/readable-blobs.js';
import { type ReadKeysRequest, TierService, type WriteKeysRequest } from '../../gen/cairn/v1/tier_service_pb.js';
import {
  decodeCacheKey,
  deletedAt,
  type LiveCacheKey,
  nameOfKey,
  recordKeyOf,
  renamedRecord,
  storedNameOf,
} from '../../names/cache-key/cache-key.js';
import { refuseMalformed } from '../../names/cache-key/merge-key-records.js';
import { decodeTarget, encodeAlias } from '../../names/cache-key/target.js';
import { refusalMark } from '../audit/audit-entry.js';
import { protectionIn } from '../auth/blob-protection.js';
import { lacksToken } from '../auth/credentials.js';
import { allows, allowsAnywhere, type DataOperation } from '../auth/grants.js';
import { authorizeKey } from '../auth/key-access.js';
import { isUploaderId, mayReadObject, recordUploads } from '../auth/object-access.js';
import { needsName, operations, type Principal } from '../auth/principal.js';
import { seesDigests } from '../auth/visible-hash.js';
import { visibleRecord, writtenBy } from '../auth/writers.js';
import type { SlicePiecesDeps } from '../flow/slice-pieces.js';
import type { GatewayDeps } from '../gateway/gateway-deps.js';
import { deleteValue } from '../gateway/keyed-values.js';
import { refuseTooMany } from '../rpc/blobs/missing-digests.js';
import { callerKey, callStateKey, lookupCallOf, principalKey, protectionOf } from '../rpc/call/call-state.js';
import { type RpcService, rpcService } from '../rpc/call/rpc-service.js';
import { toSettingsMessage } from '../rpc/services/access-service.js';
import { toWireGrants } from '../rpc/services/account-messages.js';
import { readValue } from './read-value.js';
import { findLfsObjects, type RecordDeps, refuseUnserved } from './served-records.js';
import { uploadValue, writeValues } from './write-values.js';

export interface TierServiceDeps extends GatewayDeps, Pick<RecordDeps, 'authorizer' | 'gateways'> {
  /** The fields of the same names in `ListTiersResponse` and `GetUpstreamInfoResponse`. */
  describe(): {
    readonly tierIds: readonly string[];
    readonly clusterId: string;
    readonly credentialsVersion: string;
    readonly leaseSeconds: number;
    readonly durability: Durability;
    readonly isCutOff: boolean;
    readonly hasPublicNamespaces: boolean;
    /** The server cannot reach its accounts, so it can neither confirm a caller nor report a revocation. */
    readonly lacksAccounts?: boolean;
  };
  /** See `keys_removed_at_ms`. Never rejects, and waits only briefly. */
  keysRemovedAt(): Promise<number | undefined>;
}

const none = new Uint8Array(0);

export function tierService(deps: TierServiceDeps, flow: SlicePiecesDeps): RpcService {
  const { authorizer } = deps;
  return rpcService(TierService, {
    listTiers: () => ({ tierIds: [...deps.describe().tierIds] }),
    async getUpstreamInfo(_request, { values }) {
      const keysRemovedAtMs = BigInt((await deps.keysRemovedAt()) ?? 0);
      const { clusterId, credentialsVersion, leaseSeconds, durability, isCutOff, hasPublicNamespaces, lacksAccounts } =
        deps.describe();
      if (lacksAccounts) throw new CairnError('unavailable', 'the metadata database is unavailable');
      const principal = values.get(principalKey);
      return {
        clusterId,
        credentialsVersion,
        leaseSeconds,
        isCutOff,
        keysRemovedAtMs,
        hasValueCalls: true,
        averageChunkBytes: deps.chunks.averageChunkBytes,
        isDurable: durability === 'disk',
        hasAccounts: !authorizer.isOpen(),
        hasPublicNamespaces,
        gateways: [...deps.gateways],
        // A tier writes only keys and blobs.
        operations: operations.filter((each) =>
          allowsAnywhere(principal, each === 'write' ? 'cache' : (each as DataOperation)),
        ),
      };
    },
    async getCaller({ authorization, isRecheck }, { values }) {
      const via = { tier: values.get(principalKey).name, ...(isRecheck && { recheck: true as const }) };
      const isTokenless = authorization === '' || lacksToken(authorization);
      try {
        const caller = {
          via,
          authorization: isTokenless ? undefined : authorization,
          address: values.get(callerKey).address,
          certificateName: undefined,
        };
        const found = await authorizer.admit(caller, isTokenless ? 'read:name' : 'account');
        const { name, roles, session, grants, settings = [], expiresAt = 0, credential = '', run = '' } = found;
        return {
          account: name,
          credential,
          run,
          roles: [...roles],
          operations: [...found.operations],
          expiresAtMs: BigInt(expiresAt),
          grants: toWireGrants(grants),
          isPublicOnly: found.isPublicOnly === true,
          settings: settings.map(toSettingsMessage),
          ...(session && { sessionKind: session.kind, sessionId: session.id }),
        };
      } catch (error) {
        if (!(error instanceof CairnError) || !['unauthenticated', 'overloaded'].includes(error.code)) throw error;
        const call = values.get(callStateKey);
        // Any stranger can cause this line, so it must not use up the rate limit of the refusals of known callers.
        if (call) [call.audit, call.account] = [refusalMark(error, { outcome: error.code, ...via }), ''];
        return { refusalCode: error.code, refusalMessage: error.message };
      }
    },
    readKeys: (request, context) => readKeys(deps, request, context),
    writeKeys: (request, context) => writeKeys(deps, request, context),
    readValue: (request, context) => readValue(deps, flow, request, lookupCallOf(context)),
    writeValues: (request, context) => writeValues(deps, request, context),
    uploadValue: (requests, context) => uploadValue(deps, requests, context),
  });
}

async function readKeys(deps: TierServiceDeps, { keys, lease }: ReadKeysRequest, context: HandlerContext) {
  const { keyRecords, blobs } = deps;
  refuseTooMany(keys.length, protocolLimits.keyRecordsInResponseCountMax, 'keys');
  const principal = context.values.get(principalKey);
  const hashes = keys.map(toHash);
  const found = await keyRecords.read(hashes);
  const { isCutOff } = deps.describe();
  const objects = await findLfsObjects(deps, principal, hashes, found);
  const live = found.map((record) => (record && isServed(record, principal) ? record : undefined));
  for (const object of objects) if (!mayReadObject(principal, object)) live[object.index] = undefined;
  const targets = live.flatMap((record) => (record ? [decodeTarget(record).hash] : []));
  const options: StatOptions = {
    intent: lease?.withoutParts ? 'keep' : 'hold',
    protection: lease ? protectionIn(lease, protectionOf(context)) : 'use',
  };
  const held = await blobs.stat(targets, options);
  const present = (
    isReadLookup(options) ? await withReadable(targets, held, (some) => blobs.stat(some)) : held
  ).values();
  const stats = live.map((record) => record && present.next().value);
  return {
    values: live.map((record, index) => (stats[index] ? visibleRecord(principal, record!) : none)),
    isCutOff,
    lfsReaders: objects.filter(({ index }) => live[index] !== undefined),
    hasAppliedLease: lease !== undefined,
    unleased: stats.flatMap((stat, index) => (lease && stat?.isUnleased ? [index] : [])),
  };
}

async function writeKeys(deps: TierServiceDeps, request: WriteKeysRequest, { values, signal }: HandlerContext) {
  refuseTooMany(request.records.length, protocolLimits.keyRecordsInResponseCountMax, 'records');
  const records = request.records.map(({ key, value }) => ({ key: toHash(key), bytes: value }));
  refuseMalformed(records);
  const { uploader, callers } = request;
  if (uploader !== '' && !isUploaderId(uploader)) {
    throw new CairnError('invalid_argument', 'uploader must be 32 lower-case hex digits');
  }
  const principal = values.get(principalKey);
  const cacheKeys = records.map(({ bytes }) => decodeCacheKey(bytes));
  const deleted = cacheKeys.flatMap((each) =>
    each && !each.blob ? [{ namespace: each.namespace, key: each.key }] : [],
  );
  const call = values.get(callStateKey);
  if (call && deleted.length > 0)
    call.audit = { event: 'delete', details: { keys: deleted, ...(callers.length > 0 && { callers }) } };
  const absent: number[] = [];
  const written = await concurrently(records, callLimits.batchConcurrencyMax, signal, async (record, index) => {
    const cacheKey = cacheKeys[index];
    if (cacheKey === undefined) return writeAlias(deps, record, signal);
    refuseUnserved(deps, cacheKey);
    if (cacheKey.blob !== undefined) return writeKey(deps, cacheKey as LiveCacheKey, principal);
    if (!(await deleteValue(deps, principal, cacheKey, callers))) absent.push(index);
    return undefined;
  });
  if (call?.audit && absent.length === records.length)
    call.audit = { ...call.audit, details: { ...call.audit.details, outcome: 'not_found' } };
  const keys = records.map(({ key }) => key);
  const findObjects = () => findLfsObjects(deps, principal, keys, written);
  // An alias has the blob's BLAKE3 hash, which is as good as its bytes.
  const oids = (await findObjects()).map(({ index }) => keys[index]!);
  await recordUploads(deps.lfsAccess, principal, oids);
  if (uploader !== '') for (const oid of oids) await deps.lfsAccess.addUploader(oid, uploader);
  return {
    values: written.map((record) => record ?? none),
    lfsReaders: oids.length > 0 ? await findObjects() : [],
    absent,
  };
}

/** A key that the caller may not read looks absent. */
function isServed(record: Uint8Array, principal: Principal): boolean {
  if (deletedAt(record) !== undefined) return false;
  const cacheKey = needsName(principal, 'read') ? decodeCacheKey(record) : undefined;
  return cacheKey === undefined ? !principal.isPublicOnly : allows(principal, 'read', nameOfKey(cacheKey));
}

async function writeKey(
  { keyWriter, keyRecords, blobs }: TierServiceDeps,
  cacheKey: LiveCacheKey,
  principal: Principal,
): Promise<Uint8Array | undefined> {
  const { blob, details } = cacheKey;
  authorizeKey(principal, 'write', cacheKey);
  const stat = await holdBlob(blobs, blob.hash);
  if (stat?.size !== blob.size) throw new CairnError('not_found', `blob ${hashHex(blob.hash)} not found`);
  await keyWriter.set(writtenBy(principal, cacheKey, cacheKey.writer), blob, { details });
  const [stored] = await keyRecords.read([recordKeyOf(storedNameOf(cacheKey))]);
  if (stored === undefined || deletedAt(stored) !== undefined) return undefined;
  // A write-once key may have kept the value of another writer.
  return seesDigests(principal, nameOfKey(cacheKey), decodeCacheKey(stored)?.writer)
    ? renamedRecord(stored, cacheKey)
    : undefined;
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
