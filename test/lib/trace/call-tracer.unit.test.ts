// Which spans are recorded, and how they nest.

import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { CairnError } from '../../../src/base/errors.js';
import { traced } from '../../../src/base/monitoring/tracer.js';
import { CallTracer, type Sampling, spansPerCallCountMax } from '../../../src/lib/trace/call-tracer.js';
import type { FinishedSpan } from '../../../src/lib/trace/finished-span.js';
import { seededRandom } from '../../support/simulation/random.js';

const [traceId, callerId] = ['0af7651916cd43dd8448eb211c80319c', 'b7ad6b7169203331'];
const asked = (flags = '01') => ({ traceparent: `00-${traceId}-${callerId}-${flags}`, tracestate: 'other=1' });
const about = { peer: '127.0.0.1:1', account: '', protocol: 'grpc', bytesIn: 1, bytesOut: 2 };

function tracing(sampling: Sampling = { followsCaller: true, share: 1 }) {
  const spans: FinishedSpan[] = [];
  const record = (span: FinishedSpan) => spans.push(span);
  const tracer = new CallTracer({ clock: systemClock, random: seededRandom(1), sampling, record });
  const nextId = tracer.callIds(() => 'untraced');
  /** Serves a call that runs `work`. */
  const serve = async (headers: Parameters<typeof tracer.receive>[0], work: () => unknown, code = 'ok') => {
    const id = await tracer.receive(headers, async () => {
      const name = nextId();
      await setImmediate();
      await work();
      return name;
    });
    tracer.callFinished({ ...about, id, method: 'Service/Method', code });
    return id;
  };
  return { tracer, spans, serve };
}

it('nests a call under its caller, and its waits under the call', async () => {
  const { tracer, spans, serve } = tracing();
  let sent: Readonly<Record<string, string>> | undefined;
  const ask = traced(tracer, 'metadata get', async (key: string) => key);
  const fail = traced(tracer, 'metadata txn', async () => {
    throw new CairnError('conflict', 'no');
  });
  const work = async () => {
    expect(await ask('key')).toBe('key');
    await expect(fail()).rejects.toMatchObject({ code: 'conflict' });
    const span = tracer.begin('Service/Other', 'host:1');
    sent = span?.headers;
    span?.end();
    span?.end(new Error('too late'));
  };
  const id = await serve(asked(), work, 'internal');
  const call = spans.at(-1)!;
  expect(call).toMatchObject({ name: 'Service/Method', parentSpanId: callerId, kind: 'SERVER', failure: 'internal' });
  expect(id).toBe(`${traceId}-${call.spanId}`);
  const below = { traceId, parentSpanId: call.spanId, state: 'other=1' };
  expect(spans.slice(0, -1)).toMatchObject([
    { ...below, name: 'metadata get', kind: 'INTERNAL', failure: undefined },
    { ...below, name: 'metadata txn', failure: 'conflict' },
    { ...below, name: 'Service/Other', kind: 'CLIENT', failure: undefined },
  ]);
  expect(sent).toEqual({ traceparent: `00-${traceId}-${spans[2]!.spanId}-01`, tracestate: 'other=1' });
  for (const { start, end } of spans) expect(end).toBeGreaterThanOrEqual(start);
});

it('keeps concurrent calls apart', async () => {
  const { tracer, spans, serve } = tracing();
  const ask = traced(tracer, 'get', () => setImmediate());
  await Promise.all([serve({}, ask), serve({ traceparent: 'nonsense' }, ask)]);
  const [first, second] = spans.filter(({ name }) => name === 'get');
  expect(first!.traceId).not.toBe(second!.traceId);
  expect(spans.filter(({ parentSpanId }) => parentSpanId === '')).toHaveLength(2);
});

it('records nothing for background work or untraced requests', async () => {
  const { tracer, spans, serve } = tracing();
  const ask = traced(tracer, 'get', async () => {});
  await ask();
  expect(await serve(undefined, ask)).toBe('untraced');
  let resume = () => {};
  const finished = new Promise<void>((resolve) => {
    resume = resolve;
  });
  let later: Promise<void> | undefined;
  await serve({}, () => {
    later = finished.then(ask);
  });
  resume();
  await later;
  expect(spans.map(({ name }) => name)).toEqual(['Service/Method']);
});

it("follows the caller's sampling decision, or samples a fraction", async () => {
  const names = async (sampling: Sampling, flags: string) => {
    const { tracer, spans, serve } = tracing(sampling);
    let sent = '';
    await serve(asked(flags), () => {
      sent = tracer.begin('Other', 'host')!.headers.traceparent!.slice(-2);
    });
    return [spans.length, sent];
  };
  expect(await names({ followsCaller: true, share: 1 }, '00')).toEqual([0, '00']);
  expect(await names({ followsCaller: true, share: 0 }, '01')).toEqual([1, '01']);
  expect(await names({ followsCaller: false, share: 0 }, '01')).toEqual([0, '00']);
  const { spans, serve } = tracing({ followsCaller: true, share: 0.25 });
  for (let i = 0; i < 400; i++) await serve({}, () => {});
  expect(spans.length).toBeGreaterThan(60);
  expect(spans.length).toBeLessThan(140);
});

it('drops spans above the limit per call', async () => {
  const { tracer, spans, serve } = tracing();
  const ask = traced(tracer, 'get', async () => {});
  await serve({}, async () => {
    for (let i = 0; i <= spansPerCallCountMax; i++) await ask();
  });
  expect(spans).toHaveLength(spansPerCallCountMax + 1);
});
