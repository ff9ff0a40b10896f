// The memory budgets, clock and logger that a bare listener needs.

import { AnonymousRequests } from '../../../src/api/auth/anonymous-requests.js';
import { ByteBudget } from '../../../src/base/async/byte-budget.js';
import { type Clock, systemClock } from '../../../src/base/clock.js';
import { callLimits } from '../../../src/base/limits/call.js';
import { memoryLimits } from '../../../src/base/limits/memory.js';
import type { Logger } from '../../../src/base/monitoring/logger.js';

export interface StreamMemory {
  readonly budget: ByteBudget;
  readonly messageBudget: ByteBudget;
  readonly anonymous: AnonymousRequests;
  readonly clock: Clock;
}

export function streamMemory(given: Partial<StreamMemory> = {}): StreamMemory {
  return {
    budget: new ByteBudget(memoryLimits.streamBudgetBytes),
    messageBudget: new ByteBudget(callLimits.messageBudgetBytes),
    anonymous: new AnonymousRequests(),
    clock: systemClock,
    ...given,
  };
}

/** Fails the test run: a server would only log the exception, and the test would not notice. */
export function rethrow(error: unknown): void {
  queueMicrotask(() => {
    throw error;
  });
}

export function listenerDeps(): StreamMemory & { readonly logger: Logger } {
  return { ...streamMemory(), logger: { error: (fields) => rethrow((fields as { err: unknown }).err), warn() {} } };
}
