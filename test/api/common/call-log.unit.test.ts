import { describe, expect, it } from 'vitest';
import { type Call, callIds, callLogger, observeAll, slowCallLogger } from '../../../src/api/common/call-log.js';

const call: Call = {
  id: '1',
  peer: '127.0.0.1:5',
  account: 'ann',
  protocol: 'http',
  method: 'GET /blobs/{hash}',
  code: 'ok',
  bytesIn: 0,
  bytesOut: 7,
  milliseconds: 1.5,
};

describe('callLogger', () => {
  it.each([true, false])('debug level %s', (enabled) => {
    const logged: object[] = [];
    callLogger({ isLevelEnabled: () => enabled, debug: (fields) => logged.push(fields) })(call);
    expect(logged).toEqual(enabled ? [call] : []);
  });
});

it.each([
  ['a call that takes long', { milliseconds: 1001 }, 1],
  ['a call that does not', { milliseconds: 999 }, 0],
  ['a transfer that is as fast as it may be', { milliseconds: 5000, bytesOut: 4 << 20 }, 0],
  ['a transfer that is slower', { milliseconds: 5002, bytesOut: 4 << 20 }, 1],
  ['a long-lived watch', { milliseconds: 9000, method: 'cairn.v1.EventService/WatchEvents' }, 0],
  ['a live stream', { milliseconds: 9000, method: 'GET /streams/{key...}' }, 0],
])('slowCallLogger: %s', (_, changes, count) => {
  const logged: object[] = [];
  slowCallLogger({ info: (fields) => logged.push(fields) }, 1000)({ ...call, ...changes });
  expect(logged).toHaveLength(count);
});

it('observeAll calls every observer', () => {
  const seen: string[] = [];
  observeAll([({ id }) => seen.push(`a${id}`), ({ id }) => seen.push(`b${id}`)])(call);
  expect(seen).toEqual(['a1', 'b1']);
});

it('callIds never repeats', () => {
  const next = callIds();
  expect(new Set(Array.from({ length: 1000 }, next)).size).toBe(1000);
});
