// Makes an upload wait for the leader that is already sending the same content. The follower reads its own body in step with
// the leader's, so that its client sees progress, and so that it can take over.

import { throwIfCanceled } from '../base/async/interruptible.js';
import { type Clock, sleep } from '../base/clock.js';
import { tierLimits } from '../base/limits/tier.js';
import type { WriteResult } from '../base/store/blob-store.js';
import type { Leader, Leaders } from './leaders.js';
import type { UploadBody } from './upload-body.js';

/** How often a follower looks at the progress of its leader. */
const followStepMilliseconds = 100;

export interface LeadingUpload {
  /** Undefined for a batch. */
  readonly body: UploadBody | undefined;
  /** By name, what the upstream has acknowledged. */
  readonly results: Map<string, WriteResult>;
}

export interface Follower {
  readonly name: string;
  readonly signal: AbortSignal | undefined;
  /** Undefined for a blob of a batch. */
  readonly body?: UploadBody;
  /** The name is a cache key, so the leader may have other bytes. */
  readonly mayDiffer?: boolean;
}

/**
 * Returns the result of the leader, or undefined if the caller must look for another one, or send by itself. A leader whose
 * own client is slow loses the name. `differs` if the leader has other bytes, or may have.
 */
export async function followUpload(
  { clock, leaders }: { readonly clock: Pick<Clock, 'after'>; readonly leaders: Leaders<LeadingUpload> },
  leader: Leader<LeadingUpload>,
  { name, signal, body, mayDiffer }: Follower,
): Promise<WriteResult | 'differs' | undefined> {
  const { body: ahead, results } = leader.details;
  const waitedBefore = ahead?.waitedMilliseconds ?? 0;
  let equalBytes: number | undefined = 0;
  while (leaders.of(name) === leader) {
    throwIfCanceled(signal);
    // It could compare the rest only by reading it, and could then no longer send it.
    if (mayDiffer && body?.isKept === false) return 'differs';
    if ((ahead?.waitedMilliseconds ?? 0) - waitedBefore >= tierLimits.leaderPatienceMilliseconds) leaders.depose(name);
    else if (body?.isKept && body.digest === undefined && body.length <= (ahead?.length ?? 0)) await body.advance();
    else await Promise.race([leader.ended, sleep(clock, followStepMilliseconds)]);
    if (mayDiffer && body && ahead) equalBytes = await body.compare(ahead, equalBytes);
    if (equalBytes === undefined) return 'differs';
  }
  return results.get(name);
}
