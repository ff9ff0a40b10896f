import { afterEach, beforeEach, expect, it, onTestFinished } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import type { FinishedSpan } from '../../../src/lib/trace/finished-span.js';
import {
  lastSpansMilliseconds,
  SpanExporter,
  spansPerRequestCountMax,
  spansWaitingCountMax,
} from '../../../src/lib/trace/span-exporter.js';
import { readTraceSettings, spansExportTimeoutMilliseconds } from '../../../src/lib/trace/trace-settings.js';
import { type ScriptedResponse, startScriptedServer } from '../../support/servers/scripted-server.js';
import { TraceCollector } from '../../support/servers/trace-collector.js';
import { seededRandom } from '../../support/simulation/random.js';

const span: FinishedSpan = {
  traceId: '0af7651916cd43dd8448eb211c80319c',
  spanId: 'b7ad6b7169203331',
  parentSpanId: '',
  state: '',
  name: 'get',
  kind: 'SERVER',
  start: 1_800_000_000_000.25,
  end: 1_800_000_000_001.5,
  attributes: { text: 'a', number: 3 },
  failure: 'internal',
};

const timeouts: readonly number[] = [spansExportTimeoutMilliseconds, lastSpansMilliseconds];

let collector: TraceCollector;
/** The reports of `onTrouble`: an error code, or on recovery the count of dropped spans. */
let events: (string | number)[];
/** The duration of each timer that the exporter has set. */
let timers: number[];
let exporter: SpanExporter;

function open(variables: Readonly<Record<string, string>> = {}): SpanExporter {
  events = [];
  timers = [];
  exporter = new SpanExporter({
    settings: readTraceSettings({ ...collector.variables, ...variables }, expect.fail)!,
    version: '1',
    // Shorten the pauses, but allow responses as long as a busy machine needs.
    clock: {
      ...systemClock,
      after: (milliseconds, callback) => {
        timers.push(milliseconds);
        return systemClock.after(timeouts.includes(milliseconds) ? 60_000 : milliseconds / 50, callback);
      },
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
    traceId,
    spanId,
    parentSpanId,
    name,
    attributes,
    milliseconds: 1.25,
    isFailure: true,
    source: { 'service.name': 'cairn' },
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
  for (let i = 0; i < spansWaitingCountMax + 5; i++) exporter.add(span);
  await expect.poll(() => collector.spans.length).toBe(spansWaitingCountMax);
  expect(Math.max(...collector.counts)).toBe(spansPerRequestCountMax);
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

/** Opens an exporter whose collector sends this response first, and then accepts everything. */
async function openWith(first: ScriptedResponse): Promise<SpanExporter> {
  const server = await startScriptedServer((_, index) => (index === 0 ? first : { body: 'OK' }));
  onTestFinished(server.close);
  return open({ OTEL_EXPORTER_OTLP_ENDPOINT: server.url });
}

it('waits as long as Retry-After requests', async () => {
  (await openWith({ status: 429, headers: { 'retry-after': '17' } })).add(span);
  await expect.poll(() => events).toEqual(['unavailable', 0]);
  expect(timers).toContain(17_000);
});

it('counts the spans that a partial success rejects', async () => {
  // partial_success { rejected_spans: 2 }
  await openWith({ body: Uint8Array.of(0x0a, 2, 0x08, 2) });
  for (let i = 0; i < 3; i++) exporter.add(span);
  await expect.poll(() => events).toEqual(['failed_precondition']);
  exporter.add(span);
  await expect.poll(() => events).toEqual(['failed_precondition', 2]);
});

it('treats a timeout of 0 as none', async () => {
  open({ OTEL_EXPORTER_OTLP_TIMEOUT: '0' }).add(span);
  await exporter.close();
  expect(timers).not.toContain(0);
  expect(collector.spans).toHaveLength(1);
});
