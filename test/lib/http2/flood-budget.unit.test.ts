import { describe, expect, it } from 'vitest';
import { FloodBudget, floodTokensCountMax, floodTokensPerSecond } from '../../../src/lib/http2/flood-budget.js';
import { errorCodes } from '../../../src/lib/http2/protocol.js';
import { ManualClock } from '../../support/time/manual-clock.js';

describe('FloodBudget', () => {
  it('is exhausted by a burst of frames, and refills over time', () => {
    const clock = new ManualClock();
    const floodBudget = new FloodBudget(clock);
    const calm = expect.objectContaining({ code: errorCodes.enhanceYourCalm });
    const spend = (frames: number) => {
      for (let i = 0; i < frames; i++) floodBudget.spend();
    };
    spend(floodTokensCountMax);
    expect(() => spend(1)).toThrow(calm);
    clock.advance(1000);
    spend(floodTokensPerSecond - 1);
    expect(() => spend(1)).toThrow(calm);
    clock.advance(1e9);
    spend(floodTokensCountMax);
    expect(() => spend(floodTokensCountMax)).toThrow(calm);
  });
});
