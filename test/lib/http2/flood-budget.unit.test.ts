import { describe, expect, it } from 'vitest';
import { limits } from '../../../src/base/limits.js';
import { FloodBudget } from '../../../src/lib/http2/flood-budget.js';
import { errorCodes } from '../../../src/lib/http2/protocol.js';
import { ManualClock } from '../../support/manual-clock.js';

describe('FloodBudget', () => {
  it('is exhausted by a burst of frames, and refills over time', () => {
    const clock = new ManualClock();
    const floodBudget = new FloodBudget(clock);
    const calm = expect.objectContaining({ code: errorCodes.enhanceYourCalm });
    const spend = (frames: number) => {
      for (let i = 0; i < frames; i++) floodBudget.spend();
    };
    spend(limits.floodTokensCountMax);
    expect(() => spend(1)).toThrow(calm);
    clock.advance(1000);
    spend(limits.floodTokensPerSecond - 1);
    expect(() => spend(1)).toThrow(calm);
    clock.advance(1e9);
    spend(limits.floodTokensCountMax);
    expect(() => spend(limits.floodTokensCountMax)).toThrow(calm);
  });
});
