// Completeness checks for values that refer to other blobs: Bazel's action results and Nix's narinfo files. A build
// fails if it gets such a value and then cannot fetch those blobs. The value is therefore a hit only if they all exist,
// and the check leases them.

import { yieldTurn } from '../../../base/async/interruptible.js';
import type { Digest } from '../../../base/digest.js';
import { errorCode } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import {
  type ActionResult,
  ActionResultSchema,
  DigestFunction_Value,
} from '../../../gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { type ReferenceName, readReference } from '../../../names/cache-key/reference.js';
import type { GatewayReading } from '../gateway-deps.js';
import { readWhole } from '../read-whole.js';
import { type Cancelable, hasOutputs } from '../remote-execution/action-cache.js';
import { readMessage } from '../remote-execution/read-message.js';

const resultKey = /^(.*\/)?ac\/[0-9a-f]{64}$/;
const archiveInfoKey = /^(.*\/)?[0-9a-z]{32}\.narinfo$/;

export async function hasNamedBlobs(
  deps: GatewayReading,
  name: ReferenceName,
  value: Digest,
  call: Cancelable,
): Promise<boolean> {
  if (value.size > limits.namingValueBytesMax) return true;
  const folderOf = (match: RegExpExecArray) => ({ namespace: name.namespace, key: match[1] ?? '' });
  const result = resultKey.exec(name.key);
  if (result !== null) return hasOutputsOfValue(deps, folderOf(result), value, call);
  const info = archiveInfoKey.exec(name.key);
  return info === null || hasArchive(deps, folderOf(info), value);
}

/** Tools other than Bazel store arbitrary values under such keys. A value that does not parse counts as complete. */
async function hasOutputsOfValue(
  deps: GatewayReading,
  folder: ReferenceName,
  value: Digest,
  call: Cancelable,
): Promise<boolean> {
  try {
    const result = await readMessage(deps.blobs, ActionResultSchema, value);
    if (result === undefined) return false;
    // The protocol does not name the hash function.
    return (
      (await hasOutputs(deps, result.message, DigestFunction_Value.SHA256, call)) ||
      (await hasOutputs(deps, result.message, DigestFunction_Value.BLAKE3, call)) ||
      (await hasProxiedOutputs(deps, folder, result.message, call))
    );
  } catch (error) {
    if (errorCode(error) === 'invalid_argument') return true;
    throw error;
  }
}

/**
 * bazel-remote, as a proxy in front of this server, stores outputs in its own compressed format under the keys
 * `cas.v2/SHA256`. It checks the files of output directories itself.
 */
async function hasProxiedOutputs(
  deps: GatewayReading,
  folder: ReferenceName,
  { outputFiles, outputDirectories, stdoutDigest, stderrDigest }: ActionResult,
  call: Cancelable,
): Promise<boolean> {
  const files = outputFiles.map(({ digest }) => digest);
  const trees = outputDirectories.map(({ treeDigest }) => treeDigest);
  const outputs = [...files, ...trees, stdoutDigest, stderrDigest].filter((digest) => digest !== undefined);
  const stored = outputs.filter(({ sizeBytes }) => sizeBytes > 0n);
  for (const [index, { hash }] of stored.entries()) {
    if (index > 0 && index % limits.lookupSliceCountMax === 0) await yieldTurn(call.signal);
    if (!(await hasValue(deps, { ...folder, key: `${folder.key}cas.v2/${hash}` }))) return false;
  }
  return stored.length > 0;
}

/** `folder` is the root of the Nix cache; archive paths are relative to it. */
async function hasArchive(deps: GatewayReading, folder: ReferenceName, value: Digest): Promise<boolean> {
  const info = new TextDecoder().decode(await readWhole(deps.blobs, value));
  const path = /^URL: (nar\/\S+)$/m.exec(info)?.[1];
  return path === undefined || hasValue(deps, { ...folder, key: folder.key + path });
}

async function hasValue({ blobs, keyRecords }: GatewayReading, name: ReferenceName): Promise<boolean> {
  const reference = await readReference(keyRecords, name);
  if (reference === undefined) return false;
  const [stat] = await blobs.stat([reference.blob.hash], { intent: 'hold' });
  return stat !== undefined;
}
