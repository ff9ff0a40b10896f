// Completeness checks for values that refer to other blobs: Bazel's action results and Nix's narinfo files. A build
// fails if it gets such a value and then cannot fetch those blobs. The value is therefore a hit only if they all exist,
// and the check leases them.

import type { Digest } from '../../../base/digest.js';
import { errorCode } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import {
  ActionResultSchema,
  DigestFunction_Value,
} from '../../../gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { type ReferenceName, readReference } from '../../../names/cache-key/reference.js';
import type { GatewayReading } from '../gateway-deps.js';
import { readWhole } from '../read-whole.js';
import { type Cancelable, hasOutputs } from '../remote-execution/action-cache.js';
import { readMessage } from '../remote-execution/read-message.js';

const resultKey = /^ac\/[0-9a-f]{64}$/;
const archiveInfoKey = /^(.*\/)?[0-9a-z]{32}\.narinfo$/;

export async function hasNamedBlobs(
  deps: GatewayReading,
  name: ReferenceName,
  value: Digest,
  call: Cancelable,
): Promise<boolean> {
  if (value.size > limits.namingValueBytesMax) return true;
  if (resultKey.test(name.key)) return hasOutputsOfValue(deps, value, call);
  const info = archiveInfoKey.exec(name.key);
  return info === null || hasArchive(deps, { namespace: name.namespace, key: info[1] ?? '' }, value);
}

/** Tools other than Bazel store arbitrary values under such keys. A value that does not parse counts as complete. */
async function hasOutputsOfValue(deps: GatewayReading, value: Digest, call: Cancelable): Promise<boolean> {
  try {
    const result = await readMessage(deps.blobs, ActionResultSchema, value);
    return result !== undefined && (await hasOutputs(deps, result.message, DigestFunction_Value.SHA256, call));
  } catch (error) {
    if (errorCode(error) === 'invalid_argument') return true;
    throw error;
  }
}

/** `folder` is the root of the Nix cache; archive paths are relative to it. */
async function hasArchive(
  { blobs, keyRecords }: GatewayReading,
  folder: ReferenceName,
  value: Digest,
): Promise<boolean> {
  const info = new TextDecoder().decode(await readWhole(blobs, value));
  const path = /^URL: (nar\/\S+)$/m.exec(info)?.[1];
  if (path === undefined) return true;
  const archive = await readReference(keyRecords, { ...folder, key: folder.key + path });
  if (archive === undefined) return false;
  const [stat] = await blobs.stat([archive.blob.hash], { intent: 'hold' });
  return stat !== undefined;
}
