// Where a call stands in a trace, as headers tell it from server to server (W3C Trace Context, level 1).

import type { IncomingHttpHeaders } from 'node:http';

export interface TraceContext {
  /** 32 hex digits, not all 0. */
  readonly traceId: string;
  /** 16 hex digits, not all 0. */
  readonly spanId: string;
  /** Whether somebody collects this trace. */
  readonly isSampled: boolean;
  /** What other programs say to each other; passed on as it came. */
  readonly state: string;
}

const pattern = /^(?!ff)[0-9a-f]{2}-(?!0{32})([0-9a-f]{32})-(?!0{16})([0-9a-f]{16})-([0-9a-f]{2})(?:-.*)?$/;

/** Undefined without headers that make sense: then a new trace begins. */
export function readTraceContext({ traceparent, tracestate }: IncomingHttpHeaders): TraceContext | undefined {
  const [, traceId, spanId, flags] = pattern.exec(String(traceparent)) ?? [];
  if (traceId === undefined || spanId === undefined) return undefined;
  return { traceId, spanId, isSampled: (Number.parseInt(flags!, 16) & 1) === 1, state: String(tracestate ?? '') };
}

export function traceHeaders({ traceId, spanId, isSampled, state }: TraceContext): Record<string, string> {
  const traceparent = `00-${traceId}-${spanId}-0${isSampled ? 1 : 0}`;
  return state === '' ? { traceparent } : { traceparent, tracestate: state };
}
