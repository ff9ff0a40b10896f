import { EventEmitter } from 'node:events';
import { beforeEach, describe, expect, it } from 'vitest';
import { ReceiveWindows } from '../../../src/client/grpc/receive-windows.js';
import { ManualClock } from '../../support/time/manual-clock.js';

const mib = 2 ** 20;
const roundTripMilliseconds = 50;

/** The announced windows, in MiB. */
let set: number[];
let session: ConstructorParameters<typeof ReceiveWindows>[0] & { pendingSettingsAck: boolean };
let clock: ManualClock;
let windows: ReceiveWindows;

beforeEach(() => {
  set = [];
  session = {
    destroyed: false,
    pendingSettingsAck: false,
    settings(settings, acknowledged) {
      set.push(settings.initialWindowSize! / mib);
      acknowledged!(null, settings, roundTripMilliseconds);
    },
  };
  clock = new ManualClock();
  windows = new ReceiveWindows(session, clock);
  open(1);
});

function open(count: number): EventEmitter[] {
  return Array.from({ length: count }, () => {
    const stream = new EventEmitter();
    windows.opened(stream as never);
    return stream;
  });
}

function readInOneRoundTrip(bytes: number): void {
  for (let read = 0; read < bytes; read += 16_384) windows.read(16_384);
  clock.advance(roundTripMilliseconds);
}

describe('ReceiveWindows', () => {
  it.each([
    { bytes: mib / 4, want: [2] },
    { bytes: mib, want: [2, 4] },
    { bytes: 16 * mib, want: [2, 4, 8, 16] },
  ])('follow a link that carries $bytes bytes in a round trip', ({ bytes, want }) => {
    for (let round = 0; round < 10; round++) readInOneRoundTrip(bytes);
    expect(set).toEqual(want);
  });

  it('shrink immediately as streams open, and grow again once that is acknowledged', () => {
    readInOneRoundTrip(16 * mib);
    set = [];
    session.pendingSettingsAck = true;
    for (const stream of open(1000)) stream.emit('close');
    readInOneRoundTrip(mib);
    expect(set).toEqual([8, 4, 2, 1, 1 / 2, 1 / 4, 1 / 8]);
    session.pendingSettingsAck = false;
    windows.read(1);
    expect(set.at(-1)).toBe(16);
  });
});
