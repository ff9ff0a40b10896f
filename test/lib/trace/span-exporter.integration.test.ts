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

const patience: readonly number[] = [limits.spansExportTimeoutMilliseconds, limits.lastSpansMilliseconds];

let collector: TraceCollector;
/** What was told of trouble: the code of the error, or how many spans were lost when it was over. */
let told: (string | number)[];
let exporter: SpanExporter;

function open(variables: Readonly<Record<string, string>> = {}): SpanExporter {
  told = [];
  exporter = new SpanExporter({
    settings: readTraceSettings({ ...collector.variables, ...variables })!,
    version: '1',
    // Pauses are short. Answers may take as long as on a busy machine.
    clock: {
      ...systemClock,
      after: (milliseconds, callback) =>
        systemClock.after(patience.includes(milliseconds) ? 60_000 : milliseconds / 50, callback),
    },
    random: seededRandom(1),
    onTrouble: (error, lost) => told.push(error?.code ?? lost),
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

it('sends a span as it is, with the headers that were asked for', async () => {
  open({ OTEL_EXPORTER_OTLP_HEADERS: 'key=secret', OTEL_EXPORTER_OTLP_COMPRESSION: 'gzip' }).add(span);
  await expect.poll(() => collector.spans).toHaveLength(1);
  const { traceId, spanId, parentSpanId, name, attributes } = span;
  expect(collector.spans[0]).toEqual({
    ...{ traceId, spanId, parentSpanId, name, attributes },
    ...{ milliseconds: 1.25, isFailure: true, source: { 'service.name': 'cairn' } },
  });
  expect(collector.headers).toMatchObject({ key: 'secret', 'content-type': 'application/x-protobuf' });
  expect(told).toEqual([]);
});

it('asks again while the collector is overloaded, and says so once', async () => {
  collector.statuses.push(503, 429);
  open().add(span);
  await expect.poll(() => collector.spans).toHaveLength(1);
  await expect.poll(() => told).toEqual(['unavailable', 0]);
});

it('gives up what the collector refuses', async () => {
  collector.statuses.push(400);
  open().add(span);
  await expect.poll(() => told).toEqual(['failed_precondition']);
  exporter.add({ ...span, name: 'later' });
  await expect.poll(() => collector.spans.map(({ name }) => name)).toEqual(['later']);
  await expect.poll(() => told.at(-1)).toBe(1);
});

it('keeps a limited number while nobody takes them, and sends them some at a time', async () => {
  collector.statuses.push(503);
  open();
  const { spansWaitingCountMax: most, spansPerRequestCountMax: together } = limits;
  for (let i = 0; i < most + 5; i++) exporter.add(span);
  await expect.poll(() => collector.spans.length).toBe(most);
  expect(Math.max(...collector.counts)).toBe(together);
  await expect.poll(() => told).toEqual(['unavailable', 5]);
});

it('sends the last spans when it is closed, and does not wait for a collector that is gone', async () => {
  open({ OTEL_BSP_SCHEDULE_DELAY: '99999999' }).add(span);
  await exporter.close();
  expect(collector.spans).toHaveLength(1);
  open({ OTEL_BSP_SCHEDULE_DELAY: '99999999' }).add(span);
  collector.close();
  await exporter.close();
  expect(told).toEqual(['unavailable']);
});
