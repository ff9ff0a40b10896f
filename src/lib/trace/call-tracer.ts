// Follows calls: each is a span below that of its caller, and what it waits for are spans below it. Whatever a call begins belongs
// to it, over all its promises, until it is answered. What several calls wait for together stands below the one that began it.

import { AsyncLocalStorage } from 'node:async_hooks';
import type { IncomingHttpHeaders } from 'node:http';
import type { Clock } from '../../base/clock.js';
import { errorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { type Random, uniqueName } from '../../base/random.js';
import type { Span, Tracer } from '../../base/tracer.js';
import type { Attributes, FinishedSpan } from './finished-span.js';
import { readTraceContext, type TraceContext, traceHeaders } from './trace-context.js';

/** Which traces are collected. */
export interface Sampling {
  /** Do as the caller does, if it is part of a trace. */
  readonly followsCaller: boolean;
  /** Of all others this part, from 0 to 1. The same ones everywhere, since their names decide. */
  readonly share: number;
}

export interface CallTracerDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly sampling: Sampling;
  /** Takes each span when it is over. Must not throw. */
  readonly record: (span: FinishedSpan) => void;
}

/** What is known of a call when it was answered. */
export interface AnsweredCall {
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
  /** Where the call's own span stands. */
  readonly context: TraceContext;
  readonly parentSpanId: string;
  /** By both clocks: one tells the time, the other how much has passed. */
  readonly startTime: number;
  readonly start: number;
  spansCount: number;
  isAnswered: boolean;
}

/** The codes, of any protocol, that are not the caller's doing. */
const faults = new Set(
  (
    'internal unknown unavailable timeout deadline_exceeded storage no_space resource_exhausted overloaded corrupt data_loss ' +
    'no_node too_few_replicas replication_failed'
  ).split(' '),
);

export class CallTracer implements Tracer {
  readonly #deps: CallTracerDeps;
  readonly #underWay = new AsyncLocalStorage<TracedCall | undefined>();
  /** Those that have a name, by it. */
  readonly #calls = new Map<string, TracedCall>();

  constructor(deps: CallTracerDeps) {
    this.#deps = deps;
  }

  /** Runs what answers a request with these headers; without any, the request is no part of a trace. */
  receive<T>(headers: IncomingHttpHeaders | undefined, answer: () => T): T {
    return this.#underWay.run(headers && this.#begin(headers), answer);
  }

  #begin(headers: IncomingHttpHeaders): TracedCall {
    const { clock, random, sampling } = this.#deps;
    const caller = readTraceContext(headers);
    const traceId = caller?.traceId ?? uniqueName(random);
    const isSampled =
      caller !== undefined && sampling.followsCaller ? caller.isSampled : isInShare(traceId, sampling.share);
    return {
      context: { traceId, spanId: this.#spanId(), isSampled, state: caller?.state ?? '' },
      parentSpanId: caller?.spanId ?? '',
      ...{ startTime: clock.now(), start: clock.monotonic() },
      ...{ spansCount: 0, isAnswered: false },
    };
  }

  /** Names calls after their spans, so that the log leads to the traces, and the traces to the log. Others get a name from `next`. */
  callIds(next: () => string): () => string {
    return () => {
      const call = this.#underWay.getStore();
      if (call === undefined) return next();
      const id = `${call.context.traceId}-${call.context.spanId}`;
      this.#calls.set(id, call);
      return id;
    };
  }

  /** To be called once for each call that has a name. */
  readonly answered = ({ id, method, code, protocol, peer, account, bytesIn, bytesOut }: AnsweredCall): void => {
    const call = this.#calls.get(id);
    if (call === undefined) return;
    this.#calls.delete(id);
    call.isAnswered = true;
    this.#record(call, call.context.spanId, call.parentSpanId, call.start, {
      name: method,
      kind: 'SERVER',
      attributes: {
        ...{ 'cairn.protocol': protocol, 'cairn.code': code, 'client.address': peer },
        ...(account !== '' && { 'user.name': account }),
        ...{ 'http.request.body.size': bytesIn, 'http.response.body.size': bytesOut },
      },
      failure: faults.has(code) ? code : undefined,
    });
  };

  begin(name: string, server?: string): Span | undefined {
    const call = this.#underWay.getStore();
    if (call === undefined || call.isAnswered) return undefined;
    const { context } = call;
    if (!context.isSampled || call.spansCount === limits.spansPerCallCountMax) {
      return { headers: traceHeaders(context), end() {} };
    }
    call.spansCount++;
    const spanId = this.#spanId();
    const start = this.#deps.clock.monotonic();
    const attributes: Attributes = server === undefined ? {} : { 'server.address': server };
    let isOver = false;
    return {
      headers: traceHeaders({ ...context, spanId }),
      end: (error) => {
        if (isOver) return;
        isOver = true;
        this.#record(call, spanId, context.spanId, start, {
          ...{ name, attributes, kind: server === undefined ? 'INTERNAL' : 'CLIENT' },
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
    const timeOf = (moment: number) => startTime + moment - callStart;
    const { traceId, state } = context;
    const end = timeOf(this.#deps.clock.monotonic());
    this.#deps.record({ ...about, traceId, spanId, parentSpanId, state, start: timeOf(start), end });
  }

  #spanId(): string {
    return uniqueName(this.#deps.random).slice(16);
  }
}

/** Goes by the last 13 digits, which a double holds. */
function isInShare(traceId: string, share: number): boolean {
  return Number.parseInt(traceId.slice(-13), 16) < share * 16 ** 13;
}
