// Propagation of a trace between servers through headers (W3C Trace Context, level 1).

import type { IncomingHttpHeaders } from 'node:http';

export interface TraceContext {
  /** 32 hex digits, not all 0. */
  readonly traceId: string;
  /** 16 hex digits, not all 0. */
  readonly spanId: string;
  /** Whether the trace is being recorded. */
  readonly isSampled: boolean;
  /** The `tracestate` header, passed on unchanged. */
  readonly state: string;
}

const pattern = /^(?!ff)[0-9a-f]{2}-(?!0{32})([0-9a-f]{32})-(?!0{16})([0-9a-f]{16})-([0-9a-f]{2})(?:-.*)?$/;

/** Returns undefined if `traceparent` is missing or invalid. A new trace then starts. */
export function readTraceContext({ traceparent, tracestate }: IncomingHttpHeaders): TraceContext | undefined {
  const [, traceId, spanId, flags] = pattern.exec(String(traceparent)) ?? [];
  if (traceId === undefined || spanId === undefined) return undefined;
  return { traceId, spanId, isSampled: (Number.parseInt(flags!, 16) & 1) === 1, state: String(tracestate ?? '') };
}

export function traceHeaders({ traceId, spanId, isSampled, state }: TraceContext): Record<string, string> {
  const traceparent = `00-${traceId}-${spanId}-0${isSampled ? 1 : 0}`;
  return state === '' ? { traceparent } : { traceparent, tracestate: state };
}
