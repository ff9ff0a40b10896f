// Looks up a key or a hash and requests its blob in one call, since the digest is known only after a round trip. Of
// concurrent lookups of one name, only the first requests the whole blob, and the others follow its download.

import { type BlobHash, hashKey } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import { clampRange, coversBlob, emptyRange, fullRange } from '../base/range.js';
import type { OpenOptions } from '../base/store/blob-store.js';
import type { ValueRequest, ValueResult } from '../client/services/tier-client.js';
import { decodeTarget } from '../names/cache-key/target.js';
import type { Leaders } from './leaders.js';
import { RemoteBlob, type RemoteBlobDeps } from './remote-blob.js';
import { awaitStatus, type OpenResponse, Transfer } from './transfer.js';
import { isUndecided } from './upstream.js';
import type { UpstreamLink } from './upstream-link.js';

export type HashName = 'blake3' | 'sha256';

/** The name under which single reads and batches lead the download of a blob. */
export function leaderNameOf(hashName: HashName, hash: BlobHash): string {
  return `${hashName} ${hashKey(hash)}`;
}

export interface ValueLookup extends Pick<OpenOptions, 'range' | 'asSlice'> {
  /** Equal for lookups of the same name. */
  readonly name: string;
  readonly request: ValueRequest;
  /** Returns the local copies to which the name may resolve. The upstream sends no content for one of these. */
  copies(): Promise<BlobHash[]>;
  /** Records the result. From then on, `copies` must include its blob. */
  learn(result: ValueResult): Promise<void>;
}

export interface FoundValue {
  readonly result: ValueResult;
  /** Set if content is arriving. The caller must close it. */
  readonly arriving: RemoteBlob | undefined;
}

export class ValueLookups {
  constructor(
    private readonly deps: RemoteBlobDeps,
    private readonly leaders: Leaders,
  ) {}

  /** Undefined if the upstream cannot decide. */
  async find(lookup: ValueLookup): Promise<FoundValue | undefined> {
    const { name, range = fullRange, asSlice } = lookup;
    if (asSlice || !coversBlob(range, fullRange.end)) return this.#find(lookup);
    const leader = this.leaders.of(name);
    if (leader === undefined) return this.leaders.lead([name], undefined, () => this.#find(lookup));
    // The leader's result may be older than this lookup.
    return (await Promise.all([this.#find({ ...lookup, range: emptyRange }), this.leaders.waitBriefly(leader)]))[0];
  }

  async #find({
    request,
    range = fullRange,
    asSlice = false,
    copies,
    learn,
  }: ValueLookup): Promise<FoundValue | undefined> {
    const { upstream, local } = this.deps;
    const { start, end } = clampRange(range, fullRange.end);
    const whole = { ...request, start: BigInt(start), end: BigInt(end), asSlice, copies: await copies() };
    const begun = await upstream
      .call((link) => begin(link, whole))
      .catch((error: unknown) => (isUndecided(error) ? undefined : Promise.reject(error)));
    if (begun === undefined) return undefined;
    const { result, response } = begun;
    let arriving: RemoteBlob | undefined;
    try {
      const digest = result.hasContent ? decodeTarget(result.record) : undefined;
      if (digest === undefined) awaitStatus(response);
      else if ((await local.stat([digest.hash]))[0] !== undefined) response.canceler.abort();
      else {
        const form = asSlice ? 'slice' : coversBlob(range, digest.size) ? 'plain' : 'verified';
        const transfer = new Transfer(this.deps, digest, clampRange(range, digest.size), form, response);
        arriving = new RemoteBlob(this.deps, digest, transfer);
      }
      await learn(result);
      return { result, arriving };
    } catch (error) {
      response.canceler.abort();
      await arriving?.close();
      throw error;
    }
  }
}

async function begin(
  link: UpstreamLink,
  request: ValueRequest,
): Promise<{ result: ValueResult; response: OpenResponse }> {
  const canceler = new AbortController();
  const messages = link.tier.readValue(request, canceler.signal);
  const first = await messages.next();
  if (first.done) throw new CairnError('internal', 'the response has no message');
  async function* pieces() {
    for await (const { data } of messages) yield data;
  }
  return { result: first.value, response: { link, canceler, pieces: pieces() } };
}
