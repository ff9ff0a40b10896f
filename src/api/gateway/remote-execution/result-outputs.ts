// Checks that all outputs of an action result exist, and leases them: a client that builds without downloading may fetch
// them hours later.

import { yieldTurn } from '../../../base/async/interruptible.js';
import { type Digest, digestKey } from '../../../base/digest.js';
import { callLimits } from '../../../base/limits/call.js';
import { gatewayLimits } from '../../../base/limits/gateway.js';
import type { NamedBlobs, Protection } from '../../../base/store/blob-store.js';
import { refuseTooMany } from '../../rpc/blobs/missing-digests.js';
import { type NamedDigests, namedDigests } from './named-digests.js';
import { readEncoded } from './read-message.js';

/** Only long walks read the signal, because the fast path creates it on demand. */
export interface Cancelable {
  readonly signal: AbortSignal;
  readonly protection?: Protection | undefined;
}

/** Throws `invalid_argument` or `too_large` if an output directory is malformed or exceeds a limit. */
export async function hasOutputs(store: NamedBlobs, result: NamedDigests, call?: Cancelable): Promise<boolean> {
  const isFlat = result.trees.length === 0 && result.directories.length === 0;
  const digests = isFlat ? result.files : await withDirectories(store, result, call);
  if (digests === undefined) return false;
  for (let start = 0; start < digests.length; start += callLimits.lookupSliceCountMax) {
    if (start > 0) await yieldTurn(call?.signal);
    const slice = digests.slice(start, start + callLimits.lookupSliceCountMax);
    const hashes = slice.map(({ hash }) => hash);
    const stats = await store.stat(hashes, { intent: 'keep', protection: call?.protection });
    if (slice.some(({ size }, index) => stats[index]?.size !== size)) return false;
  }
  return true;
}

/** Lists the files, and all blobs of the output directories. Reads each message once. Undefined if one is missing. */
export async function withDirectories(
  store: NamedBlobs,
  result: NamedDigests,
  call?: Cancelable,
): Promise<Digest[] | undefined> {
  const digests: Digest[] = [];
  const pending: { readonly message: 'Tree' | 'Directory'; readonly digest: Digest }[] = [];
  const seen = new Set<string>();
  const addMessage = (message: 'Tree' | 'Directory', digest: Digest) => {
    if (seen.has(message + digestKey(digest))) return;
    seen.add(message + digestKey(digest));
    pending.push({ message, digest });
    digests.push(digest);
  };
  const add = ({ files, trees, directories }: NamedDigests) => {
    for (const digest of files) digests.push(digest);
    for (const digest of trees) addMessage('Tree', digest);
    for (const digest of directories) addMessage('Directory', digest);
    refuseTooMany(digests.length, gatewayLimits.remoteOutputsCountMax, 'outputs');
  };
  add(result);
  for (const [index, { message, digest }] of pending.entries()) {
    if (index > 0) await yieldTurn(call?.signal);
    const bytes = await readEncoded(store, message, digest);
    if (bytes === undefined) return undefined;
    add(namedDigests(message, bytes));
  }
  return digests;
}
