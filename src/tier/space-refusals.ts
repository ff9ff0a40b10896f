// Remembers that the upstream has refused a blob for lack of space, for the tier's health.

import type { Clock } from '../base/clock.js';
import { CairnError } from '../base/errors.js';
import type { WriteResult } from '../base/store/blob-store.js';

/** How long a tier reports that its upstream has refused a blob for lack of space. */
const upstreamRefusalReportedMilliseconds = 60_000;

export class SpaceRefusals {
  #last: { readonly message: string; readonly size: number; readonly at: number } | undefined;

  constructor(private readonly clock: Pick<Clock, 'monotonic'>) {}

  /** The upstream's message, until it stores a new blob of that size or the refusal is old. */
  get message(): string | undefined {
    const last = this.#last;
    const isRecent = last && this.clock.monotonic() - last.at < upstreamRefusalReportedMilliseconds;
    return isRecent ? last.message : undefined;
  }

  recordFailure(size: number, error: unknown): void {
    if (!(error instanceof CairnError) || error.code !== 'no_space') return;
    this.#last = { message: error.message, size, at: this.clock.monotonic() };
  }

  recordSuccess({ digest, existed }: WriteResult): void {
    if (!existed && digest.size >= (this.#last?.size ?? 0)) this.#last = undefined;
  }
}
