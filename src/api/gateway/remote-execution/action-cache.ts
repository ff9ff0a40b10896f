// The action cache. A result is stored as a blob, including any unknown fields, and is a hit only if all its outputs exist.

import { toBinary } from '@bufbuild/protobuf';
import type { Digest } from '../../../base/digest.js';
import { CairnError, errorCode, errorReason } from '../../../base/errors.js';
import type { NamedBlob, NamedBlobs } from '../../../base/store/blob-store.js';
import {
  type ActionResult,
  ActionResultSchema,
  type GetActionResultRequest,
  type UpdateActionResultRequest,
} from '../../../gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { type CacheKeyName, type LiveCacheKey, storedNameOf } from '../../../names/cache-key/cache-key.js';
import { authorizeKey, keysToRead } from '../../auth/key-access.js';
import { forCaller } from '../../auth/object-access.js';
import type { Principal } from '../../auth/principal.js';
import { writtenBy } from '../../auth/writers.js';
import { firstHit, openForwarded } from '../first-hit.js';
import type { GatewayReading } from '../gateway-deps.js';
import { lookupOf } from '../keyed-values.js';
import { readWhole } from '../read-whole.js';
import { type LookupCall, recordLookup } from '../record-lookup.js';
import { recordRefusal } from '../record-refusal.js';
import { orFinalRefusal } from './final-refusal.js';
import { namedDigests } from './named-digests.js';
import { readEncoded, readMessage } from './read-message.js';
import { fromRemoteDigest, storeFor } from './remote-digest.js';
import { type Cancelable, hasOutputs } from './result-outputs.js';

type ActionKey = Pick<GetActionResultRequest, 'instanceName' | 'actionDigest' | 'digestFunction'>;

function nameOf({ instanceName, actionDigest, digestFunction }: ActionKey): CacheKeyName {
  const { size } = fromRemoteDigest(actionDigest);
  return { namespace: `bazel/${instanceName}`, key: `${digestFunction || 1}/${actionDigest!.hash}/${size}` };
}

export const noSuchResult = (): CairnError => new CairnError('not_found', 'action result not found');

/** Like `findActionResult`, but throws `not_found` for a miss. */
export async function getActionResult(...lookup: Parameters<typeof findActionResult>): Promise<Uint8Array> {
  const result = await findActionResult(...lookup);
  if (result === undefined) throw noSuchResult();
  return result;
}

/** Returns the encoded result. Undefined also if an output is missing or malformed. */
export async function findActionResult(
  deps: Omit<GatewayReading, 'uploads' | 'putValue'>,
  request: GetActionResultRequest,
  call: Cancelable & LookupCall,
): Promise<Uint8Array | undefined> {
  const name = nameOf(request);
  const store = storeFor(forCaller(deps, call.principal), request.digestFunction);
  const keys = keysToRead(call.principal, name);
  const hit = deps.forwarded && (await deps.forwarded.findHit(keys, { ...lookupOf(call), isCounted: true }));
  const outcome = await (hit === undefined
    ? firstHit(deps, keys, ({ blob }) => readComplete(deps.blobs, store, blob, call))
    : openForwarded(hit, ({ blobs, cacheKey }) => readWhole(blobs, cacheKey.blob).catch(missUnlessFault)));
  recordLookup(deps, call, name, outcome, true);
  return typeof outcome === 'string' ? undefined : outcome.opened;
}

/** Whether a lookup of this key would hit. */
export async function isCompleteResult(
  deps: Pick<GatewayReading, 'blobs' | 'sha256'>,
  { key, blob }: LiveCacheKey,
  call: Cancelable,
) {
  return (await readComplete(deps.blobs, storeFor(deps, Number.parseInt(key, 10)), blob, call)) !== undefined;
}

/** `ActionResult.execution_metadata`, which has the times of one run. Our schema leaves it out. */
const executionMetadataField = 9;

/** Whether the key has an action result that differs from `value` only in when and where the action ran. */
export async function isSameResult(blobs: NamedBlobs, cacheKey: LiveCacheKey, value: Digest): Promise<boolean> {
  if (!storedNameOf(cacheKey).namespace.startsWith('bazel/')) return false;
  const outcomeOf = async (digest: Digest) => {
    const result = await readMessage(blobs, ActionResultSchema, digest).catch(missUnlessFault);
    const $unknown = result?.$unknown?.filter(({ no }) => no !== executionMetadataField) ?? [];
    return result && toBinary(ActionResultSchema, { ...result, $unknown });
  };
  const [stored, offered] = await Promise.all([cacheKey.blob, value].map(outcomeOf));
  return stored !== undefined && offered !== undefined && Buffer.compare(stored, offered) === 0;
}

/** `outputs` has the blobs by the result's digest function. */
async function readComplete(blobs: NamedBlobs, outputs: NamedBlobs, blob: Digest, call: Cancelable) {
  try {
    const result = await readEncoded(blobs, 'ActionResult', blob);
    return result && (await hasOutputs(outputs, namedDigests('ActionResult', result), call)) ? result : undefined;
  } catch (error) {
    return missUnlessFault(error);
  }
}

/** After a miss the client runs the action again, and replaces the result. An error would fail every build. */
function missUnlessFault(error: unknown): undefined {
  const isMiss = errorReason(error) === 'upstream_away' || ['invalid_argument', 'too_large'].includes(errorCode(error));
  if (!isMiss) throw error;
}

/** Returns the encoded result. Throws `invalid_argument` for one that could never be a hit. */
export async function updateActionResult(
  deps: Pick<GatewayReading, 'blobs' | 'sha256' | 'lfsAccess' | 'putValue' | 'evictedKeys'>,
  request: UpdateActionResultRequest,
  principal: Principal,
): Promise<Uint8Array> {
  const name = nameOf(request);
  authorizeKey(principal, 'write', name);
  const store = storeFor(forCaller(deps, principal), request.digestFunction);
  const { actionResult } = request;
  if (actionResult === undefined) throw new CairnError('invalid_argument', 'action_result is required');
  const result = toBinary(ActionResultSchema, actionResult);
  namedDigests('ActionResult', result);
  refuseUnnamedOutputs(actionResult);
  const storeAll = async () => {
    const inlined = inlinedBlobs(actionResult);
    const written = inlined.length === 0 ? [] : await store.writeMany(inlined);
    for (const outcome of written) if (outcome instanceof CairnError) throw outcome;
    await deps.putValue(writtenBy(principal, name), result);
  };
  try {
    await orFinalRefusal(storeAll());
  } catch (error) {
    recordRefusal(deps, principal, name, error);
    throw error;
  }
  return result;
}

function refuseUnnamedOutputs({ outputFiles, outputDirectories }: ActionResult): void {
  const unnamed =
    outputFiles.find(({ digest }) => digest === undefined) ??
    outputDirectories.find(({ treeDigest, rootDirectoryDigest }) => (treeDigest ?? rootDirectoryDigest) === undefined);
  if (unnamed === undefined) return;
  throw new CairnError('invalid_argument', `the output ${JSON.stringify(unnamed.path.slice(0, 200))} has no digest`);
}

/** The outputs whose bytes are in the result. A client may fetch them by their digests. */
function inlinedBlobs({ outputFiles, stdoutRaw, stdoutDigest, stderrRaw, stderrDigest }: ActionResult): NamedBlob[] {
  const streams = [
    { contents: stdoutRaw, digest: stdoutDigest },
    { contents: stderrRaw, digest: stderrDigest },
  ];
  return [...outputFiles, ...streams]
    .filter(({ contents, digest }) => contents.length > 0 && digest !== undefined)
    .map(({ contents, digest }) => ({ digest: fromRemoteDigest(digest), bytes: contents }));
}
