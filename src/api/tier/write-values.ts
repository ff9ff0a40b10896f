// TierService.WriteValues and UploadValue: the uploads that a tier forwards. They run the code of the gateways, so
// rights, quotas, write-once settings and leases apply as to a client of this server.

import type { HandlerContext } from '@connectrpc/connect';
import { concurrently } from '../../base/async/concurrently.js';
import { toHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { callLimits } from '../../base/limits/call.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import {
  TierService,
  type UploadValueRequest,
  type ValueName,
  type WriteValuesRequest,
} from '../../gen/cairn/v1/tier_service_pb.js';
import { encodeCacheKey, nameOfKey } from '../../names/cache-key/cache-key.js';
import { isAlias } from '../../names/cache-key/target.js';
import { refusalMark } from '../audit/audit-entry.js';
import { allows, allowsAnywhere } from '../auth/grants.js';
import { authorizeKey } from '../auth/key-access.js';
import { forCaller } from '../auth/object-access.js';
import { quotaOfName } from '../auth/write-quota.js';
import { writtenBy } from '../auth/writers.js';
import { firstHit } from '../gateway/first-hit.js';
import { hasHashed, storeHashed } from '../gateway/http-cache/hashed-blobs.js';
import { recordRefusal } from '../gateway/record-refusal.js';
import { refuseTooMany } from '../rpc/blobs/missing-digests.js';
import { callStateKey, principalOf } from '../rpc/call/call-state.js';
import type { RpcService } from '../rpc/call/rpc-service.js';
import { untilAborted } from '../rpc/call/until-aborted.js';
import { findLfsObjects, type RecordDeps, refuseUnserved } from './served-records.js';

/** The two methods without the rest of their service, for a worker. */
export function tierWrites(deps: RecordDeps): RpcService {
  const { method } = TierService;
  return {
    descriptor: TierService,
    register(router) {
      router.rpc(method.writeValues, (request, context) => writeValues(deps, request, context));
      router.rpc(method.uploadValue, (requests, context) => uploadValue(deps, requests, context));
    },
  };
}

export async function writeValues(deps: RecordDeps, { values }: WriteValuesRequest, context: HandlerContext) {
  refuseTooMany(values.length, protocolLimits.keyRecordsInResponseCountMax, 'values');
  return {
    values: await concurrently(values, callLimits.batchConcurrencyMax, context.signal, ({ name, content }) =>
      store(deps, name, onePiece(content), content.length, context),
    ),
  };
}

/** Only a stream passes the store's admission step. */
async function* onePiece(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  yield bytes;
}

export async function uploadValue(
  deps: RecordDeps,
  requests: AsyncIterable<UploadValueRequest>,
  context: HandlerContext,
) {
  const messages = untilAborted(requests, context.signal);
  const { value: first } = await messages.next();
  const size = first?.sizeBytes === undefined ? undefined : Number(first.sizeBytes);
  if ((size ?? 0) > protocolLimits.blobBytesMax)
    throw new CairnError('too_large', `a blob must not exceed ${protocolLimits.blobBytesMax} bytes`);
  async function* pieces() {
    let [length, isComplete] = [0, false];
    for await (const { data, isLast } of messages) {
      [length, isComplete] = [length + data.length, isLast];
      if (length > (size ?? length)) break;
      if (data.length > 0) yield data;
    }
    if (length !== (size ?? length)) throw new CairnError('digest_mismatch', `expected ${size} bytes, got ${length}`);
    if (!isComplete) throw new CairnError('invalid_argument', 'the upload ended without is_last');
  }
  return { value: await store(deps, first?.name, pieces(), size, context) };
}

/** Returns a `StoredValue`, which is empty unless the caller may read it. */
async function store(
  deps: RecordDeps,
  name: ValueName | undefined,
  source: AsyncIterable<Uint8Array>,
  size: number | undefined,
  context: HandlerContext,
) {
  if (name === undefined) throw new CairnError('invalid_argument', 'name is required');
  const [principal, { signal }] = [principalOf(context), context];
  const { key, details, mustBeNew } = name;
  if (key !== undefined) {
    refuseUnserved(deps, key);
    authorizeKey(principal, 'write', key);
    const [quota, isValue] = [quotaOfName(principal, nameOfKey(key)), name.isSelfContained || undefined];
    const written = writtenBy(principal, key, name.writer);
    await deps
      .putValue(written, source, { signal, size, quota, details, isValue, mustBeNew })
      .catch((error: unknown) => {
        recordRefusal(deps, principal, key, error);
        const call = context.values.get(callStateKey);
        if (call) call.audit ??= refusalMark(error, { keys: [{ namespace: key.namespace, key: key.key }] });
        throw error;
      });
    const readable = allows(principal, 'read', nameOfKey(key)) ? [key] : [];
    const hit = await firstHit(deps, readable, async (stored) => encodeCacheKey(stored));
    return typeof hit === 'string' ? {} : { record: hit.opened };
  }
  const [hash, visible] = [toHash(new Uint8Array(name.hash)), forCaller(deps, principal)];
  if (!(await hasHashed(visible, hash))) await storeHashed(visible, principal, hash, source, { size, signal });
  const record =
    allowsAnywhere(principal, 'read') && !principal.isPublicOnly && (await deps.keyRecords.read([hash]))[0];
  if (!record || !isAlias(record)) return {};
  const [lfsReaders] = await findLfsObjects(deps, principal, [hash], [record]);
  return { record, ...(lfsReaders && { lfsReaders }) };
}
