// A span as it is sent.

import { create, toBinary } from '@bufbuild/protobuf';
import { ExportRequestSchema, Span_Kind, Status_Code } from '../../gen/opentelemetry/traces_pb.js';

export type Attributes = Readonly<Record<string, string | number>>;

export interface FinishedSpan {
  readonly traceId: string;
  readonly spanId: string;
  /** Empty for the first span of a trace. */
  readonly parentSpanId: string;
  readonly state: string;
  readonly name: string;
  readonly kind: keyof typeof Span_Kind;
  /** Milliseconds of Unix time, with fractions. */
  readonly start: number;
  readonly end: number;
  readonly attributes: Attributes;
  /** Why it failed; undefined if it did not. */
  readonly failure: string | undefined;
}

/** The body of a request to a collector. `source` says who sends it. */
export function encodeSpans(source: Attributes, version: string, spans: readonly FinishedSpan[]): Uint8Array {
  const resource = { attributes: keyValues(source) };
  const scopeSpans = [{ scope: { name: 'cairn', version }, spans: spans.map(spanMessage) }];
  return toBinary(ExportRequestSchema, create(ExportRequestSchema, { resourceSpans: [{ resource, scopeSpans }] }));
}

function spanMessage({ traceId, spanId, parentSpanId, state, name, kind, start, end, ...span }: FinishedSpan) {
  return {
    traceId: Buffer.from(traceId, 'hex'),
    spanId: Buffer.from(spanId, 'hex'),
    parentSpanId: Buffer.from(parentSpanId, 'hex'),
    traceState: state,
    name,
    kind: Span_Kind[kind],
    startTimeUnixNano: nanoseconds(start),
    endTimeUnixNano: nanoseconds(end),
    attributes: keyValues(span.attributes),
    ...(span.failure !== undefined && { status: { code: Status_Code.ERROR, message: span.failure } }),
  };
}

function keyValues(attributes: Attributes) {
  return Object.entries(attributes).map(([key, value]) => ({
    key,
    value: {
      value:
        typeof value === 'string'
          ? ({ case: 'stringValue', value } as const)
          : ({ case: 'intValue', value: BigInt(value) } as const),
    },
  }));
}

function nanoseconds(milliseconds: number): bigint {
  // A double has no room for the nanoseconds of our time.
  return BigInt(Math.round(milliseconds * 1000)) * 1000n;
}
