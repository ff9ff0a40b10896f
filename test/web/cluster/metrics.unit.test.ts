import { expect, it } from 'vitest';
import { parseMetrics, trafficBetween } from '../../../src/web/cluster/metrics.js';

/** Metrics for two methods. The arguments count the calls that took up to 1 ms, up to 10 ms, and longer. */
const text = (fast: number, slow: number, slowest: number, bytes: number) => `# HELP cairn_calls_total Finished calls.
cairn_calls_total{protocol="http",method="GET /",code="ok"} ${fast}
cairn_calls_total{protocol="grpc",method="List",code="ok"} ${slow + slowest}
cairn_call_bytes_total{protocol="http",method="GET /",direction="in"} ${bytes}
cairn_call_bytes_total{protocol="http",method="GET /",direction="out"} ${2 * bytes}
cairn_call_duration_seconds_bucket{le="0.001",protocol="http",method="GET /"} ${fast}
cairn_call_duration_seconds_bucket{le="0.01",protocol="http",method="GET /"} ${fast + slow}
cairn_call_duration_seconds_bucket{le="+Inf",protocol="http",method="GET /"} ${fast + slow + slowest}
cairn_blob_lookups_total{outcome="hit"} ${fast}
cairn_blob_lookups_total{outcome="miss"} ${slow}
cairn_connections 3
`;

it('derives rates and latency from two samples', () => {
  const traffic = trafficBetween(parseMetrics(text(10, 5, 5, 100), 1000), parseMetrics(text(70, 35, 15, 1100), 3000));
  // 60, 30 and 10 of 100 calls.
  expect(traffic).toMatchObject({ callsPerSecond: 50, bytesInPerSecond: 500, bytesOutPerSecond: 1000 });
  expect(traffic!.median).toBeCloseTo(0.001 * (50 / 60));
  expect(traffic!.p95).toBe(0.01);
  // 60 hits and 30 misses.
  expect(traffic!.hitRates).toEqual({ blobs: 2 / 3, keys: undefined, cache: undefined });
});

it('reports nothing across a restart, and no latency without calls', () => {
  const before = parseMetrics(text(10, 5, 5, 100), 1000);
  expect(trafficBetween(before, parseMetrics(text(1, 0, 0, 0), 2000))).toBeUndefined();
  expect(trafficBetween(before, { ...before, time: 2000 })).toMatchObject({ callsPerSecond: 0, median: undefined });
});
