// The action cache. A result is a hit only if all its outputs exist. The check leases them, because a client that
// builds without downloading may fetch them hours later.

import { toBinary } from '@bufbuild/protobuf';
import { yieldTurn } from '../../../base/async/interruptible.js';
import { type Digest, digestKey, hashHex, hashKey } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import {
  type ActionResult,
  ActionResultSchema,
  type DigestFunction_Value,
  type Directory,
  type GetActionResultRequest,
  TreeSchema,
  type UpdateActionResultRequest,
} from '../../../gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { type ReferenceName, readReference } from '../../../names/cache-key/reference.js';
import { refuseTooMany } from '../../rpc/blobs/missing-digests.js';
import type { GatewayDeps, GatewayReading } from '../gateway-deps.js';
import { orFinalRefusal } from './final-refusal.js';
import { readMessage, type StoredMessage } from './read-message.js';
import { fromRemoteDigest, storeFor } from './remote-digest.js';

type ActionKey = Pick<GetActionResultRequest, 'instanceName' | 'actionDigest' | 'digestFunction'>;

/** Only long walks read the signal, because the fast path creates it on demand. */
export interface Cancelable {
  readonly signal: AbortSignal;
}

function nameOf({ instanceName, actionDigest, digestFunction }: ActionKey): ReferenceName {
  const { hash, size } = fromRemoteDigest(actionDigest);
  return { namespace: `bazel/${instanceName}`, key: `${digestFunction || 1}/${hashHex(hash)}/${size}` };
}

/** Throws `not_found` also if an output is missing. */
export async function getActionResult(
  deps: GatewayReading,
  request: GetActionResultRequest,
  call?: Cancelable,
): Promise<StoredMessage<typeof ActionResultSchema>> {
  const name = nameOf(request);
  const reference = await readReference(deps.keyRecords, name);
  const result = reference && (await readMessage(deps.blobs, ActionResultSchema, reference.blob));
  const isComplete = result !== undefined && (await hasOutputs(deps, result.message, request.digestFunction, call));
  deps.countLookup(name.namespace, isComplete);
  if (isComplete) return result;
  throw new CairnError('not_found', 'action result not found');
}

/** Stores the result as a blob, including any unknown fields. */
export async function updateActionResult(
  deps: GatewayReading & Pick<GatewayDeps, 'references'>,
  request: UpdateActionResultRequest,
): Promise<ActionResult> {
  const name = nameOf(request);
  storeFor(deps, request.digestFunction);
  const { actionResult } = request;
  if (actionResult === undefined) throw new CairnError('invalid_argument', 'action_result is required');
  await orFinalRefusal(deps.references.put(name, toBinary(ActionResultSchema, actionResult)));
  return actionResult;
}

/** Checks that all outputs of a result exist, and leases them. A tree that appears several times is read once. */
export async function hasOutputs(
  deps: Pick<GatewayReading, 'blobs' | 'sha256'>,
  { outputFiles, outputDirectories, stdoutDigest, stderrDigest }: ActionResult,
  digestFunction: DigestFunction_Value,
  call?: Cancelable,
): Promise<boolean> {
  const store = storeFor(deps, digestFunction);
  const outputs = new Map<string, Digest>();
  const addOutput = (message: Parameters<typeof fromRemoteDigest>[0]) => {
    const digest = fromRemoteDigest(message);
    outputs.set(hashKey(digest.hash), digest);
    refuseTooMany(outputs.size, limits.remoteOutputsCountMax, 'outputs');
  };
  for (const { digest } of outputFiles) addOutput(digest);
  if (stdoutDigest) addOutput(stdoutDigest);
  if (stderrDigest) addOutput(stderrDigest);
  const readTrees = new Set<string>();
  for (const { treeDigest } of outputDirectories) {
    const digest = fromRemoteDigest(treeDigest);
    if (readTrees.has(digestKey(digest))) continue;
    if (readTrees.size > 0) await yieldTurn(call?.signal);
    readTrees.add(digestKey(digest));
    addOutput(treeDigest);
    const tree = await readMessage(store, TreeSchema, digest);
    if (tree === undefined) return false;
    const { root, children } = tree.message;
    const directories: Directory[] = root ? [root, ...children] : children;
    for (const { files } of directories) for (const { digest } of files) addOutput(digest);
  }
  const digests = [...outputs.values()];
  for (let start = 0; start < digests.length; start += limits.lookupSliceCountMax) {
    if (start > 0) await yieldTurn(call?.signal);
    const slice = digests.slice(start, start + limits.lookupSliceCountMax);
    const stats = await store.stat(
      slice.map(({ hash }) => hash),
      { intent: 'keep' },
    );
    if (slice.some(({ size }, index) => stats[index]?.size !== size)) return false;
  }
  return true;
}
