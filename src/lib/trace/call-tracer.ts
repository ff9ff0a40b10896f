// Traces calls. Each call is a child span of its caller's span, and each thing that it waits for is a child of the
// call. Asynchronous work belongs to the call that started it, until that call responds; so does work shared by several
// calls.

import { AsyncLocalStorage } from 'node:async_hooks';
import type { IncomingHttpHeaders } from 'node:http';
import type { Clock } from '../../base/clock.js';
import { errorCode } from '../../base/errors.js';
import type { Span, Tracer } from '../../base/monitoring/tracer.js';
import { type Random, uniqueName } from '../../base/random.js';
import type { Attributes, FinishedSpan } from './finished-span.js';
import { readTraceContext, type TraceContext, traceHeaders } from './trace-context.js';

/** Spans per call. Further ones are dropped. */
export const spansPerCallCountMax = 256;

export interface Sampling {
  /** Whether to follow the sampling decision of a caller that is part of a trace. */
  readonly followsCaller: boolean;
  /** The fraction of other traces to sample, from 0 to 1. The trace id decides, so all servers agree. */
  readonly share: number;
}

export interface CallTracerDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly sampling: Sampling;
  /** Receives each finished span. Must not throw. */
  readonly record: (span: FinishedSpan) => void;
}

/** What is known about a call once it has finished. */
export interface FinishedCall {
  readonly id: string;
  readonly peer: string;
  readonly account: string;
  readonly protocol: string;
  readonly method: string;
  readonly code: string;
  readonly bytesIn: number;
  readonly bytesOut: number;
}

interface TracedCall {
  /** The context of the call's own span. */
  readonly context: TraceContext;
  readonly parentSpanId: string;
  /** The start by the wall clock, and by the monotonic clock for measuring durations. */
  readonly startTime: number;
  readonly start: number;
  spansCount: number;
  isFinished: boolean;
}

/** The error codes, of any protocol, that are the server's fault and mark a span as failed. */
const faults = new Set(
  (
    'internal unknown unavailable timeout deadline_exceeded storage no_space resource_exhausted overloaded corrupt data_loss ' +
    'no_node too_few_replicas replication_failed'
  ).split(' '),
);

export class CallTracer implements Tracer {
  readonly #currentCall = new AsyncLocalStorage<TracedCall | undefined>();
  /** Unfinished calls that have been given an id, by that id. */
  readonly #calls = new Map<string, TracedCall>();

  constructor(private readonly deps: CallTracerDeps) {}

  /** Runs the handler of a request with these headers. Without headers, the request is not traced. */
  receive<T>(headers: IncomingHttpHeaders | undefined, handle: () => T): T {
    return this.#currentCall.run(headers && this.#begin(headers), handle);
  }

  #begin(headers: IncomingHttpHeaders): TracedCall {
    const { clock, random, sampling } = this.deps;
    const caller = readTraceContext(headers);
    const traceId = caller?.traceId ?? uniqueName(random);
    const isSampled =
      caller !== undefined && sampling.followsCaller ? caller.isSampled : isInShare(traceId, sampling.share);
    return {
      context: { traceId, spanId: this.#spanId(), isSampled, state: caller?.state ?? '' },
      parentSpanId: caller?.spanId ?? '',
      startTime: clock.now(),
      start: clock.monotonic(),
      spansCount: 0,
      isFinished: false,
    };
  }

  /** Derives call ids from span ids, which correlates logs with traces. Untraced calls get their id from `next`. */
  callIds(next: () => string): () => string {
    return () => {
      const call = this.#currentCall.getStore();
      if (call === undefined) return next();
      const id = `${call.context.traceId}-${call.context.spanId}`;
      this.#calls.set(id, call);
      return id;
    };
  }

  /** Must be called once for each call that has an id. */
  readonly callFinished = ({ id, method, code, protocol, peer, account, bytesIn, bytesOut }: FinishedCall): void => {
    const call = this.#calls.get(id);
    if (call === undefined) return;
    this.#calls.delete(id);
    call.isFinished = true;
    this.#record(call, call.context.spanId, call.parentSpanId, call.start, {
      name: method,
      kind: 'SERVER',
      attributes: {
        'cairn.protocol': protocol,
        'cairn.code': code,
        'client.address': peer,
        ...(account !== '' && { 'user.name': account }),
        'http.request.body.size': bytesIn,
        'http.response.body.size': bytesOut,
      },
      failure: faults.has(code) ? code : undefined,
    });
  };

  begin(name: string, server?: string): Span | undefined {
    const call = this.#currentCall.getStore();
    if (call === undefined || call.isFinished) return undefined;
    const { context } = call;
    if (!context.isSampled || call.spansCount === spansPerCallCountMax) {
      return { headers: traceHeaders(context), end() {} };
    }
    call.spansCount++;
    const spanId = this.#spanId();
    const start = this.deps.clock.monotonic();
    const attributes: Attributes = server === undefined ? {} : { 'server.address': server };
    let isOver = false;
    return {
      headers: traceHeaders({ ...context, spanId }),
      end: (error) => {
        if (isOver) return;
        isOver = true;
        this.#record(call, spanId, context.spanId, start, {
          name,
          attributes,
          kind: server === undefined ? 'INTERNAL' : 'CLIENT',
          failure: error === undefined ? undefined : errorCode(error),
        });
      },
    };
  }

  #record(
    { context, startTime, start: callStart }: TracedCall,
    spanId: string,
    parentSpanId: string,
    start: number,
    about: Pick<FinishedSpan, 'name' | 'kind' | 'attributes' | 'failure'>,
  ): void {
    if (!context.isSampled) return;
    const timeOf = (monotonic: number) => startTime + monotonic - callStart;
    const { traceId, state } = context;
    const end = timeOf(this.deps.clock.monotonic());
    this.deps.record({ ...about, traceId, spanId, parentSpanId, state, start: timeOf(start), end });
  }

  #spanId(): string {
    return uniqueName(this.deps.random).slice(16);
  }
}

/** Uses the last 13 hex digits, which fit in a double. */
function isInShare(traceId: string, share: number): boolean {
  return Number.parseInt(traceId.slice(-13), 16) < share * 16 ** 13;
}
