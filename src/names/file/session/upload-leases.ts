// Gives one request in this process exclusive use of an upload session. The holder keeps the session as long as it
// receives bytes. If it stalls, as on a broken connection, the next request preempts it.

import type { Clock } from '../../../base/clock.js';
import { fileLimits } from '../../../base/limits/file.js';
import { changedByAnother } from './upload-writer.js';

export interface UploadLease {
  /** Call whenever bytes arrive. After `uploadStalledMilliseconds` without a call, the holder counts as stalled. */
  moved(): void;
  /** Registers the callback that interrupts the holder. It runs immediately if an interrupt is already pending. */
  onInterrupt(interrupt: (reason: unknown) => void): void;
  release(): void;
}

interface Held {
  lastMoved: number;
  isBorrowed?: true;
  /** The holder's. Once it has aborted, the holder only saves what has arrived. */
  readonly signal: AbortSignal | undefined;
  interrupt: (reason: unknown) => void;
  interrupted: { readonly reason: unknown } | undefined;
  readonly released: Promise<void>;
}

export class UploadLeases {
  readonly #held = new Map<string, Held>();

  constructor(private readonly clock: Clock) {}

  isHeld(uploadId: string): boolean {
    return this.#held.has(uploadId);
  }

  /** Whether a request of the session holds it, and has not stalled. */
  isActive(uploadId: string): boolean {
    const held = this.#held.get(uploadId);
    if (held === undefined || held.isBorrowed) return false;
    return this.clock.monotonic() - held.lastMoved < fileLimits.uploadStalledMilliseconds;
  }

  /** Throws `conflict` while another request holds the session and has not stalled. */
  async take(uploadId: string, signal?: AbortSignal): Promise<UploadLease> {
    const held = this.#held.get(uploadId);
    if (held?.isBorrowed || held?.signal?.aborted) return held.released.then(() => this.take(uploadId, signal));
    if (held !== undefined) {
      if (this.isActive(uploadId)) throw changedByAnother(uploadId);
      await this.interrupt(uploadId, changedByAnother(uploadId));
      // Another request that also waited may have taken the session first.
      if (this.#held.has(uploadId)) throw changedByAnother(uploadId);
    }
    return this.#grant(uploadId, signal);
  }

  /** Waits for a holder whose client is gone, since that is about to advance the session's offset. */
  async untilSaved(uploadId: string): Promise<void> {
    const held = this.#held.get(uploadId);
    if (held?.signal?.aborted) await held.released;
  }

  /** Holds a session for a moment, unless it is held. Its own requests wait meanwhile, instead of failing. */
  borrow(uploadId: string): Pick<UploadLease, 'release'> | undefined {
    if (this.isHeld(uploadId)) return undefined;
    const lease = this.#grant(uploadId);
    this.#held.get(uploadId)!.isBorrowed = true;
    return lease;
  }

  /** Interrupts the holder of a session, if there is one. Resolves when it has released the session. */
  async interrupt(uploadId: string, reason: unknown): Promise<void> {
    const held = this.#held.get(uploadId);
    if (held === undefined) return;
    held.interrupted ??= { reason };
    held.interrupt(reason);
    await held.released;
  }

  async interruptAll(reason: unknown): Promise<void> {
    await Promise.all([...this.#held.keys()].map((uploadId) => this.interrupt(uploadId, reason)));
  }

  #grant(uploadId: string, signal?: AbortSignal): UploadLease {
    const { promise: released, resolve } = Promise.withResolvers<void>();
    const held: Held = {
      lastMoved: this.clock.monotonic(),
      interrupt: () => {},
      interrupted: undefined,
      released,
      signal,
    };
    this.#held.set(uploadId, held);
    return {
      moved: () => {
        held.lastMoved = this.clock.monotonic();
      },
      onInterrupt: (interrupt) => {
        held.interrupt = interrupt;
        if (held.interrupted !== undefined) interrupt(held.interrupted.reason);
      },
      release: () => {
        this.#held.delete(uploadId);
        resolve();
      },
    };
  }
}
