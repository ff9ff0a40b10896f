import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { expect, it, vi } from 'vitest';
import { AdaptiveBody } from '../../../src/client/files/adaptive-body.js';
import { Link } from '../../../src/client/transport/link.js';
import { ManualClock } from '../../support/time/manual-clock.js';

it.each([true, false])(
  'gives up a response for a compressed one only if the version still exists: %s',
  async (exists) => {
    const clock = new ManualClock();
    const respond = (isZstd: boolean) => ({
      body: Readable.from([Buffer.from('a'), Buffer.from('b')]),
      askedForZstd: isZstd,
      isZstd,
    });
    const [open, canReopen] = [vi.fn(async () => respond(true)), vi.fn(async () => exists)];
    const body = new AdaptiveBody(respond(false), { link: new Link('always'), size: 1e9, open, canReopen, clock });
    clock.advance(60_000);
    expect(await text(body)).toBe('ab');
    expect([canReopen.mock.calls.length, open.mock.calls.length]).toEqual([1, exists ? 1 : 0]);
  },
);
