import { expect, it } from 'vitest';
import type { Call } from '../../../src/api/common/call-log.js';
import { activityIn } from '../../../src/api/metrics/activity.js';
import { CallTallies } from '../../../src/api/metrics/counters.js';

it.each([
  ['cairn.v1.RetentionService/HoldParts', 0],
  ['cairn.v1.EventService/WatchEvents', 0],
  ['GET /streams/{key...}', 0],
  ['google.bytestream.ByteStream/Read', 1],
  ['GET /blobs/{hash}', 1],
])('counts %s as a request with %i latencies', (method, count) => {
  const tallies = new CallTallies();
  tallies.observe({ protocol: 'http', method, code: 'ok', bytesIn: 0, bytesOut: 5, milliseconds: 100_000 } as Call);
  const { requests, sentBytes, latency } = activityIn(tallies.metrics());
  expect([requests, sentBytes, latency!.reduce((sum, each) => sum + each)]).toEqual([1, 5, count]);
});
