// Counts all calls, and all that they ask of the store, at the price of a few additions. prom-client joins and hashes the labels at
// every count, which took longer than reading a small blob. Here that is done when somebody asks for the metrics.

import type { MetricObject } from 'prom-client';
import type { StoreOperation } from '../../store/cas/metered-store.js';
import type { Call } from '../common/call-log.js';

interface Value {
  readonly labels: Readonly<Record<string, string | number>>;
  readonly value: number;
  /** Of the values of a histogram, whose names are not that of the metric. */
  readonly metricName?: string;
}

/** A metric as prom-client has it when it adds up those of several threads. */
function metric(type: 'counter' | 'histogram', name: string, help: string, values: readonly Value[]): MetricObject {
  // Its types have a number for the type, and a function that plain data does not have.
  return { name, help, type, values, aggregator: 'sum' } as unknown as MetricObject;
}

/** Upper bounds in seconds. */
const durationBounds = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 120];

class Durations {
  /** How many lie between each bound and the one before it. The last are above all bounds. */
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
    let count = 0;
    const buckets = this.#counts.map((more, index) => {
      count += more;
      const le = durationBounds[index] ?? '+Inf';
      return { metricName: `${name}_bucket`, labels: { le, ...labels }, value: count };
    });
    const sum = { metricName: `${name}_sum`, labels, value: this.#seconds };
    return [...buckets, sum, { metricName: `${name}_count`, labels, value: count }];
  }
}

/** Something for each pair of labels that occurs. */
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

export class CallTallies {
  /** By protocol and method. */
  readonly #calls = new ByLabels<CallTally>(() => ({
    codes: new Map(),
    bytesIn: 0,
    bytesOut: 0,
    durations: new Durations(),
  }));

  observe({ protocol, method, code, bytesIn, bytesOut, milliseconds }: Call): void {
    const tally = this.#calls.get(protocol, method);
    tally.codes.set(code, (tally.codes.get(code) ?? 0) + 1);
    tally.bytesIn += bytesIn;
    tally.bytesOut += bytesOut;
    tally.durations.add(milliseconds);
  }

  metrics(): MetricObject[] {
    const seconds = 'cairn_call_duration_seconds';
    return [
      metric(
        'counter',
        'cairn_calls_total',
        'Finished calls by protocol, method and code.',
        this.#calls.values(({ codes }, protocol, method) =>
          [...codes].map(([code, value]) => ({ labels: { protocol, method, code }, value })),
        ),
      ),
      metric(
        'counter',
        'cairn_call_bytes_total',
        'Bytes of request bodies (in) and answer bodies (out).',
        this.#calls.values(({ bytesIn, bytesOut }, protocol, method) => [
          { labels: { protocol, method, direction: 'in' }, value: bytesIn },
          { labels: { protocol, method, direction: 'out' }, value: bytesOut },
        ]),
      ),
      metric(
        'histogram',
        seconds,
        'Time from a request to the end of its answer.',
        this.#calls.values(({ durations }, protocol, method) => durations.values(seconds, { protocol, method })),
      ),
    ];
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
        'Time of the store by operation and outcome; a write waits for its source.',
        this.#operations.values((durations, operation, outcome) => durations.values(seconds, { operation, outcome })),
      ),
      metric(
        'counter',
        'cairn_blob_lookups_total',
        'Blobs that were looked for, to read them or to know whether they are there, by outcome: hit or miss.',
        [
          { labels: { outcome: 'hit' }, value: this.#found },
          { labels: { outcome: 'miss' }, value: this.#missing },
        ],
      ),
    ];
  }
}
