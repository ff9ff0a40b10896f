// Completeness checks for values that refer to other blobs: Bazel's action results and Nix's narinfo files. A build
// fails if it gets such a value and then cannot fetch those blobs. The value is therefore a hit only if they all exist,
// and the check leases them.

import { yieldTurn } from '../../../base/async/interruptible.js';
import { type Digest, hashHex } from '../../../base/digest.js';
import { errorCode, errorReason } from '../../../base/errors.js';
import { callLimits } from '../../../base/limits/call.js';
import { gatewayLimits } from '../../../base/limits/gateway.js';
import { type CacheKeyName, lookUpCacheKey } from '../../../names/cache-key/cache-key.js';
import { keysToRead, mayUseKey } from '../../auth/key-access.js';
import type { Principal } from '../../auth/principal.js';
import type { GatewayReading } from '../gateway-deps.js';
import { readWhole } from '../read-whole.js';
import type { NamedDigests } from '../remote-execution/named-digests.js';
import { readEncoded } from '../remote-execution/read-message.js';
import { type Cancelable, hasOutputs } from '../remote-execution/result-outputs.js';
import { isResultKey, resultDigests } from './http-result.js';
import { archiveKeyIn, isArchiveInfoKey } from './output-key.js';

export interface OutputsCall extends Cancelable {
  /** The caller, whose fallback may have an output. */
  readonly principal?: Principal | undefined;
}

export function mayNameBlobs(name: CacheKeyName): boolean {
  return isResultKey(name) || name.key.endsWith('.narinfo');
}

export async function hasNamedBlobs(
  deps: GatewayReading,
  name: CacheKeyName,
  value: Digest,
  call: OutputsCall,
): Promise<boolean> {
  if (value.size > gatewayLimits.namingValueBytesMax) return true;
  if (isResultKey(name)) return hasOutputsOfValue(deps, name, value, call);
  const archive = isArchiveInfoKey(name.key) && archiveKeyIn(name, await readWhole(deps.blobs, value));
  return !archive || hasValue(deps, archive, call);
}

/** Tools other than Bazel store arbitrary values under such keys. A value that does not parse counts as complete. */
async function hasOutputsOfValue(
  deps: GatewayReading,
  name: CacheKeyName,
  value: Digest,
  call: OutputsCall,
): Promise<boolean> {
  try {
    const result = await readEncoded(deps.blobs, 'ActionResult', value);
    if (result === undefined) return false;
    const outputs = resultDigests(result);
    // The protocol does not name the hash function.
    return (
      (await hasOutputs(deps.sha256, outputs, call).catch(missInOutage)) ||
      (await hasOutputs(deps.blobs, outputs, call).catch(missInOutage)) ||
      (await hasKeyedOutputs(deps, outputsFolderOf(name), outputs, call))
    );
  } catch (error) {
    if (errorCode(error) === 'invalid_argument') return true;
    throw error;
  }
}

/** The folder `cas.v2` beside the `ac` of a result's path. Directly below `/cache`, both are namespaces. */
function outputsFolderOf({ namespace, key }: CacheKeyName): CacheKeyName {
  const at = key.lastIndexOf('ac/');
  return at < 0 ? { namespace: 'http/cas.v2', key: '' } : { namespace, key: `${key.slice(0, at)}cas.v2/` };
}

function missInOutage(error: unknown): false {
  if (errorReason(error) !== 'upstream_away') throw error;
  return false;
}

/**
 * Outputs that are the values of keys. bazel-remote, as a proxy in front of this server, stores them in its own format
 * below `cas.v2/`, and checks the files of output directories itself.
 */
async function hasKeyedOutputs(
  deps: GatewayReading,
  folder: CacheKeyName,
  { files, trees }: NamedDigests,
  call: OutputsCall,
): Promise<boolean> {
  const stored = [...files, ...trees].filter(({ size }) => size > 0);
  for (const [index, { hash }] of stored.entries()) {
    if (index > 0 && index % callLimits.lookupSliceCountMax === 0) await yieldTurn(call.signal);
    if (!(await hasValue(deps, { ...folder, key: folder.key + hashHex(hash) }, call))) return false;
  }
  return stored.length > 0;
}

/** Looks wherever the caller's own request for the key would. */
async function hasValue(
  { blobs, keyRecords }: GatewayReading,
  name: CacheKeyName,
  { protection, principal }: OutputsCall,
): Promise<boolean> {
  for (const each of principal && mayUseKey(principal, 'read', name) ? keysToRead(principal, name) : [name]) {
    const cacheKey = await lookUpCacheKey(keyRecords, each);
    if (cacheKey && (await blobs.stat([cacheKey.blob.hash], { intent: 'hold', protection }))[0]) return true;
  }
  return false;
}
