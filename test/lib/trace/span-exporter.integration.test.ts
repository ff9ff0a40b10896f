import { afterEach, beforeEach, expect, it } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { limits } from '../../../src/base/limits.js';
import type { FinishedSpan } from '../../../src/lib/trace/finished-span.js';
import { SpanExporter } from '../../../src/lib/trace/span-exporter.js';
import { readTraceSettings } from '../../../src/lib/trace/trace-settings.js';
import { seededRandom } from '../../support/random.js';
import { TraceCollector } from '../../support/trace-collector.js';

const span: FinishedSpan = {
  ...{ traceId: '0af7651916cd43dd8448eb211c80319c', spanId: 'b7ad6b7169203331', parentSpanId: '', state: '' },
  ...{ name: 'get', kind: 'SERVER', start: 1_800_000_000_000.25, end: 1_800_000_000_001.5 },
  ...{ attributes: { text: 'a', number: 3 }, failure: 'internal' },
};

const timeouts: readonly number[] = [limits.spansExportTimeoutMilliseconds, limits.lastSpansMilliseconds];

let collector: TraceCollector;
/** The reports of `onTrouble`: an error code, or on recovery the count of dropped spans. */
let events: (string | number)[];
let exporter: SpanExporter;

function open(variables: Readonly<Record<string, string>> = {}): SpanExporter {
  events = [];
  exporter = new SpanExporter({
    settings: readTraceSettings({ ...collector.variables, ...variables })!,
    version: '1',
    // Shorten the pauses, but allow responses as long as a busy machine needs.
    clock: {
      ...systemClock,
      after: (milliseconds, callback) =>
        systemClock.after(timeouts.includes(milliseconds) ? 60_000 : milliseconds / 50, callback),
    },
    random: seededRandom(1),
    onTrouble: (error, lost) => events.push(error?.code ?? lost),
  });
  return exporter;
}

beforeEach(async () => {
  collector = await TraceCollector.start();
});
afterEach(async () => {
  await exporter.close();
  collector.close();
});

it('sends a span unchanged, with the configured headers', async () => {
  open({ OTEL_EXPORTER_OTLP_HEADERS: 'key=secret', OTEL_EXPORTER_OTLP_COMPRESSION: 'gzip' }).add(span);
  await expect.poll(() => collector.spans).toHaveLength(1);
  const { traceId, spanId, parentSpanId, name, attributes } = span;
  expect(collector.spans[0]).toEqual({
    ...{ traceId, spanId, parentSpanId, name, attributes },
    ...{ milliseconds: 1.25, isFailure: true, source: { 'service.name': 'cairn' } },
  });
  expect(collector.headers).toMatchObject({ key: 'secret', 'content-type': 'application/x-protobuf' });
  expect(events).toEqual([]);
});

it('retries while the collector is overloaded, and reports that once', async () => {
  collector.statuses.push(503, 429);
  open().add(span);
  await expect.poll(() => collector.spans).toHaveLength(1);
  await expect.poll(() => events).toEqual(['unavailable', 0]);
});

it('drops spans that the collector rejects', async () => {
  collector.statuses.push(400);
  open().add(span);
  await expect.poll(() => events).toEqual(['failed_precondition']);
  exporter.add({ ...span, name: 'later' });
  await expect.poll(() => collector.spans.map(({ name }) => name)).toEqual(['later']);
  await expect.poll(() => events.at(-1)).toBe(1);
});

it('bounds the queue while the collector is down, then sends in batches', async () => {
  collector.statuses.push(503);
  open();
  const { spansWaitingCountMax: most, spansPerRequestCountMax: together } = limits;
  for (let i = 0; i < most + 5; i++) exporter.add(span);
  await expect.poll(() => collector.spans.length).toBe(most);
  expect(Math.max(...collector.counts)).toBe(together);
  await expect.poll(() => events).toEqual(['unavailable', 5]);
});

it('flushes on close, without waiting for an unreachable collector', async () => {
  open({ OTEL_BSP_SCHEDULE_DELAY: '99999999' }).add(span);
  await exporter.close();
  expect(collector.spans).toHaveLength(1);
  open({ OTEL_BSP_SCHEDULE_DELAY: '99999999' }).add(span);
  collector.close();
  await exporter.close();
  expect(events).toEqual(['unavailable']);
});
