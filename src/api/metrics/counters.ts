// Low-overhead counters and histograms for calls and store operations. prom-client joins and hashes the labels on every
// update, which costs more than reading a small blob. These tallies defer that work to the scrape.

import type { MetricObject } from 'prom-client';
import type { EngineRequest } from '../../base/monitoring/engine-request.js';
import type { StoreOperation } from '../../store/cas/metered-store.js';
import type { Call } from '../common/call-log.js';

export interface Value {
  readonly labels: Readonly<Record<string, string | number>>;
  readonly value: number;
  /** For histogram series, whose names add a suffix to the metric's. */
  readonly metricName?: string;
}

/** Builds a metric in the form that prom-client's aggregator takes. */
export function metric(
  type: 'counter' | 'gauge' | 'histogram',
  name: string,
  help: string,
  values: readonly Value[],
): MetricObject {
  // prom-client's typings declare a numeric `type` and a function that plain data lacks.
  return { name, help, type, values, aggregator: 'sum' } as unknown as MetricObject;
}

/** `counts` has a non-cumulative count for each of the upper `bounds`, and then one for larger values. */
export function histogramValues(
  name: string,
  labels: Value['labels'],
  {
    bounds,
    counts,
    sum,
  }: { readonly bounds: readonly number[]; readonly counts: readonly number[]; readonly sum: number },
): Value[] {
  let count = 0;
  const buckets = counts.map((more, index) => {
    count += more;
    return { metricName: `${name}_bucket`, labels: { le: bounds[index] ?? '+Inf', ...labels }, value: count };
  });
  return [
    ...buckets,
    { metricName: `${name}_sum`, labels, value: sum },
    { metricName: `${name}_count`, labels, value: count },
  ];
}

/** Upper bounds in seconds. */
export const durationBounds = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 120];

class Durations {
  /** Non-cumulative counts per bucket. The last is the overflow bucket. */
  readonly #counts: number[] = new Array(durationBounds.length + 1).fill(0);
  #seconds = 0;

  add(milliseconds: number): void {
    const seconds = milliseconds / 1000;
    let index = 0;
    while (seconds > durationBounds[index]!) index++;
    this.#counts[index]!++;
    this.#seconds += seconds;
  }

  values(name: string, labels: Value['labels']): Value[] {
    return histogramValues(name, labels, { bounds: durationBounds, counts: this.#counts, sum: this.#seconds });
  }
}

/** One value per pair of labels, created on first use. */
class ByLabels<T> {
  readonly #rows = new Map<string, Map<string, T>>();

  constructor(readonly make: () => T) {}

  get(first: string, second: string): T {
    return this.#rows.get(first)?.get(second) ?? this.#add(first, second);
  }

  #add(first: string, second: string): T {
    const made = this.make();
    const row = this.#rows.get(first);
    if (row === undefined) this.#rows.set(first, new Map([[second, made]]));
    else row.set(second, made);
    return made;
  }

  values(valuesOf: (of: T, first: string, second: string) => readonly Value[]): Value[] {
    return [...this.#rows].flatMap(([first, row]) => [...row].flatMap(([second, of]) => valuesOf(of, first, second)));
  }
}

interface CallTally {
  readonly codes: Map<string, number>;
  bytesIn: number;
  bytesOut: number;
  readonly durations: Durations;
}

const newCallTally = (): CallTally => ({ codes: new Map(), bytesIn: 0, bytesOut: 0, durations: new Durations() });

function addCall(tally: CallTally, code: string, { bytesIn, bytesOut, milliseconds }: Call | EngineRequest): void {
  tally.codes.set(code, (tally.codes.get(code) ?? 0) + 1);
  tally.bytesIn += bytesIn;
  tally.bytesOut += bytesOut;
  tally.durations.add(milliseconds);
}

export class CallTallies {
  /** By protocol and method. */
  readonly #calls = new ByLabels(newCallTally);

  observe(call: Call): void {
    addCall(this.#calls.get(call.protocol, call.method), call.code, call);
  }

  metrics(): MetricObject[] {
    const seconds = 'cairn_call_duration_seconds';
    return [
      metric(
        'counter',
        'cairn_calls_total',
        'Completed requests, by protocol, method and result code.',
        this.#calls.values(({ codes }, protocol, method) =>
          [...codes].map(([code, value]) => ({ labels: { protocol, method, code }, value })),
        ),
      ),
      metric(
        'counter',
        'cairn_call_bytes_total',
        'Bytes in request bodies (direction in) and response bodies (direction out), by protocol and method.',
        this.#calls.values(({ bytesIn, bytesOut }, protocol, method) => [
          { labels: { protocol, method, direction: 'in' }, value: bytesIn },
          { labels: { protocol, method, direction: 'out' }, value: bytesOut },
        ]),
      ),
      metric(
        'histogram',
        seconds,
        'Request latency in seconds, from receiving the request to the end of the response, by protocol and method.',
        this.#calls.values(({ durations }, protocol, method) => durations.values(seconds, { protocol, method })),
      ),
    ];
  }
}

export class EngineTallies {
  /** By engine and operation. */
  readonly #requests = new ByLabels(newCallTally);

  observe(request: EngineRequest): void {
    addCall(this.#requests.get(request.engine, request.operation), request.outcome, request);
  }

  metrics(): MetricObject[] {
    return ['bucket', 'database'].flatMap((engine) => {
      const values = (of: (tally: CallTally, operation: string) => Value[]) =>
        this.#requests.values((tally, each, operation) => (each === engine ? of(tally, operation) : []));
      const counts = values(({ codes }, operation) =>
        [...codes].map(([outcome, value]) => ({ labels: { operation, outcome }, value })),
      );
      if (counts.length === 0) return [];
      const seconds = `cairn_${engine}_request_duration_seconds`;
      return [
        metric(
          'counter',
          `cairn_${engine}_requests_total`,
          `Requests to the ${engine}, retries included, by operation and outcome.`,
          counts,
        ),
        metric(
          'counter',
          `cairn_${engine}_bytes_total`,
          `Bytes received from the ${engine} (direction in) and sent to it (direction out), by operation.`,
          values(({ bytesIn, bytesOut }, operation) => [
            { labels: { operation, direction: 'in' }, value: bytesIn },
            { labels: { operation, direction: 'out' }, value: bytesOut },
          ]),
        ),
        metric(
          'histogram',
          seconds,
          `Latency of requests to the ${engine} in seconds, by operation.`,
          values(({ durations }, operation) => durations.values(seconds, { operation })),
        ),
      ];
    });
  }
}

export class OperationTallies {
  /** By operation and outcome. */
  readonly #operations = new ByLabels(() => new Durations());
  #found = 0;
  #missing = 0;

  observe({ name, outcome, milliseconds, found, missing }: StoreOperation): void {
    this.#operations.get(name, outcome).add(milliseconds);
    this.#found += found;
    this.#missing += missing;
  }

  metrics(): MetricObject[] {
    const seconds = 'cairn_store_operation_duration_seconds';
    return [
      metric(
        'histogram',
        seconds,
        'Latency of blob store operations in seconds, by operation and outcome. A write includes the time spent waiting for its data.',
        this.#operations.values((durations, operation, outcome) => durations.values(seconds, { operation, outcome })),
      ),
      metric(
        'counter',
        'cairn_blob_lookups_total',
        'Blob lookups for reads and existence checks, by outcome (hit or miss).',
        [
          { labels: { outcome: 'hit' }, value: this.#found },
          { labels: { outcome: 'miss' }, value: this.#missing },
        ],
      ),
    ];
  }
}
