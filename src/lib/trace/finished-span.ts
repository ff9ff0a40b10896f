// Finished spans and their OTLP encoding.

import { create, toBinary } from '@bufbuild/protobuf';
import { ExportRequestSchema, Span_Kind, Status_Code } from '../../gen/opentelemetry/traces_pb.js';

export type Attributes = Readonly<Record<string, string | number>>;

export interface FinishedSpan {
  readonly traceId: string;
  readonly spanId: string;
  /** Empty for a root span. */
  readonly parentSpanId: string;
  readonly state: string;
  readonly name: string;
  readonly kind: keyof typeof Span_Kind;
  /** Unix time in fractional milliseconds. */
  readonly start: number;
  readonly end: number;
  readonly attributes: Attributes;
  /** The error code, if the span failed. */
  readonly failure: string | undefined;
}

/** Encodes an OTLP export request. `source` holds the resource attributes. */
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
  // A double cannot represent current Unix time in nanoseconds.
  return BigInt(Math.round(milliseconds * 1000)) * 1000n;
}
