// The action cache. A result is stored as a blob, including any unknown fields, and is a hit only if all its outputs exist.

import { toBinary } from '@bufbuild/protobuf';
import type { NamedBlob } from '../../../base/blob-store.js';
import type { Digest } from '../../../base/digest.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import {
  type ActionResult,
  ActionResultSchema,
  type GetActionResultRequest,
  type UpdateActionResultRequest,
} from '../../../gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { type ReferenceName, readReference } from '../../../names/cache-key/reference.js';
import type { GatewayReading } from '../gateway-deps.js';
import { orFinalRefusal } from './final-refusal.js';
import { namedDigests } from './named-digests.js';
import { readEncoded } from './read-message.js';
import { fromRemoteDigest, storeFor } from './remote-digest.js';
import { type Cancelable, hasOutputs } from './result-outputs.js';

type ActionKey = Pick<GetActionResultRequest, 'instanceName' | 'actionDigest' | 'digestFunction'>;

function nameOf({ instanceName, actionDigest, digestFunction }: ActionKey): ReferenceName {
  const { size } = fromRemoteDigest(actionDigest);
  return { namespace: `bazel/${instanceName}`, key: `${digestFunction || 1}/${actionDigest!.hash}/${size}` };
}

/** Returns the encoded result. Throws `not_found` also if an output is missing or malformed. */
export async function getActionResult(
  deps: Omit<GatewayReading, 'uploads' | 'putValue'>,
  request: GetActionResultRequest,
  call?: Cancelable,
): Promise<Uint8Array> {
  const name = nameOf(request);
  const store = storeFor(deps, request.digestFunction);
  const readComplete = async (blob: Digest) => {
    try {
      const result = await readEncoded(deps.blobs, 'ActionResult', blob);
      return result && (await hasOutputs(store, namedDigests('ActionResult', result), call)) ? result : undefined;
    } catch (error) {
      // After a miss the client runs the action again, and replaces the result. An error would fail every build.
      if (errorCode(error) !== 'invalid_argument' && errorCode(error) !== 'too_large') throw error;
      return undefined;
    }
  };
  const reference = await readReference(deps.keyRecords, name);
  const result = reference && (await readComplete(reference.blob));
  deps.countLookup(name.namespace, result !== undefined);
  if (result === undefined) throw new CairnError('not_found', 'action result not found');
  return result;
}

/** Returns the encoded result. Throws `invalid_argument` for one that could never be a hit. */
export async function updateActionResult(
  deps: Pick<GatewayReading, 'blobs' | 'sha256' | 'putValue'>,
  request: UpdateActionResultRequest,
): Promise<Uint8Array> {
  const name = nameOf(request);
  const store = storeFor(deps, request.digestFunction);
  const { actionResult } = request;
  if (actionResult === undefined) throw new CairnError('invalid_argument', 'action_result is required');
  const result = toBinary(ActionResultSchema, actionResult);
  namedDigests('ActionResult', result);
  refuseUnnamedOutputs(actionResult);
  const storeAll = async () => {
    const inlined = inlinedBlobs(actionResult);
    const written = inlined.length === 0 ? [] : await store.writeMany(inlined);
    for (const outcome of written) if (outcome instanceof CairnError) throw outcome;
    await deps.putValue(name, result);
  };
  await orFinalRefusal(storeAll());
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
