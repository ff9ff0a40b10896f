// Exports spans in batches over OTLP/HTTP. Transient failures are retried with backoff while a bounded queue fills.
// Calls never wait for the export.

import { Agent, type IncomingMessage, request } from 'node:http';
import { Agent as TlsAgent, request as tlsRequest } from 'node:https';
import type { SecureContext } from 'node:tls';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { fromBinary } from '@bufbuild/protobuf';
import { backoff } from '../../base/async/backoff.js';
import { type Clock, parseTime, sleep } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import type { Random } from '../../base/random.js';
import { ExportResponseSchema, type PartialSuccess } from '../../gen/opentelemetry/traces_pb.js';
import { encodeSpans, type FinishedSpan } from './finished-span.js';
import type { TraceSettings } from './trace-settings.js';

/** Spans queued for export. Further ones are dropped. */
export const spansWaitingCountMax = 8192;
export const spansPerRequestCountMax = 512;
/** The longest `Retry-After` that is honored, and the longest response that is read. */
const spansRetryAfterMillisecondsMax = 300_000;
const spansResponseBytesMax = 16_384;
/** An idle connection to the collector is closed after this time, before the collector would close it. */
const spansIdleConnectionMilliseconds = 4000;
/** Backoff after a failed export. */
const spansRetryMilliseconds = { first: 1000, most: 30_000 } as const;
/** Timeout of the final export at shutdown. */
export const lastSpansMilliseconds = 2000;

export interface SpanExporterDeps {
  readonly settings: Omit<TraceSettings, 'sampling' | 'tlsFiles'>;
  /** The contents of the settings' `tlsFiles`. */
  readonly secureContext?: SecureContext | undefined;
  /** Cairn's version. */
  readonly version: string;
  readonly clock: Clock;
  readonly random: Random;
  /** Called with an error when export starts failing, and with the count of dropped spans when it recovers. */
  readonly onTrouble: (error: CairnError | undefined, lostCount: number) => void;
}

interface Outcome {
  /** Its code is `unavailable` if a retry may succeed. */
  readonly error?: CairnError;
  /** Set if the collector rejected only some of the spans. */
  readonly rejectedCount?: number;
  readonly retryAfterMilliseconds?: number;
}

const retryableStatuses = [429, 502, 503, 504];

export class SpanExporter {
  readonly #waiting: FinishedSpan[] = [];
  #lostCount = 0;
  #isInTrouble = false;
  #cancelDelay = () => {};
  #sending: Promise<void> | undefined;
  /** The first aborts backoff pauses; the second aborts the request in flight. */
  readonly #closing = new AbortController();
  readonly #closed = new AbortController();
  readonly #agent: Agent;

  constructor(private readonly deps: SpanExporterDeps) {
    const options = { keepAlive: true, timeout: spansIdleConnectionMilliseconds, secureContext: deps.secureContext };
    this.#agent = deps.settings.url.protocol === 'https:' ? new TlsAgent(options) : new Agent(options);
  }

  readonly add = (span: FinishedSpan): void => {
    const { clock, settings } = this.deps;
    if (this.#closing.signal.aborted || this.#waiting.length === spansWaitingCountMax) {
      this.#lostCount++;
      return;
    }
    this.#waiting.push(span);
    if (this.#sending !== undefined) return;
    if (this.#waiting.length === 1) this.#cancelDelay = clock.after(settings.delayMilliseconds, () => this.#send());
    if (this.#waiting.length === spansPerRequestCountMax) this.#send();
  };

  /** Flushes the queued spans, with a short timeout. */
  async close(): Promise<void> {
    this.#closing.abort();
    const cancel = this.deps.clock.after(lastSpansMilliseconds, () => this.#closed.abort());
    this.#send();
    await this.#sending;
    cancel();
    this.#agent.destroy();
  }

  #send(): void {
    this.#cancelDelay();
    if (this.#waiting.length > 0) this.#sending ??= this.#sendAll();
  }

  async #sendAll(): Promise<void> {
    const { clock, random } = this.deps;
    for (let failures = 0; this.#waiting.length > 0;) {
      const spans = this.#waiting.slice(0, spansPerRequestCountMax);
      const isLast = this.#closing.signal.aborted;
      const outcome = await this.#post(encodeSpans(this.deps.settings.source, this.deps.version, spans));
      const { error, rejectedCount = spans.length, retryAfterMilliseconds = 0 } = outcome;
      const isRetryable = error?.code === 'unavailable';
      if (error === undefined || !isRetryable) this.#waiting.splice(0, spans.length);
      if (error !== undefined && !isRetryable) this.#lostCount += rejectedCount;
      this.#report(error);
      if (!isRetryable) {
        failures = 0;
        continue;
      }
      if (isLast) break;
      const pause = Math.max(backoff(failures++, spansRetryMilliseconds, random), retryAfterMilliseconds);
      await sleep(clock, pause, this.#closing.signal);
    }
    this.#sending = undefined;
  }

  #report(error: CairnError | undefined): void {
    const hasChanged = this.#isInTrouble !== (error !== undefined) || (error === undefined && this.#lostCount > 0);
    this.#isInTrouble = error !== undefined;
    if (hasChanged) this.deps.onTrouble(error, this.#lostCount);
    if (error === undefined) this.#lostCount = 0;
  }

  async #post(spans: Uint8Array): Promise<Outcome> {
    const { clock, settings } = this.deps;
    const { url, headers, isCompressed, timeoutMilliseconds } = settings;
    const late = new AbortController();
    const cancel =
      timeoutMilliseconds === 0
        ? undefined
        : clock.after(timeoutMilliseconds, () => late.abort(new Error('timed out')));
    try {
      const body = isCompressed ? await promisify(gzip)(spans) : spans;
      const options = {
        agent: this.#agent,
        method: 'POST',
        headers: {
          ...headers,
          'content-type': 'application/x-protobuf',
          ...(isCompressed && { 'content-encoding': 'gzip' }),
        },
        signal: AbortSignal.any([late.signal, this.#closed.signal]),
      };
      const send = url.protocol === 'https:' ? tlsRequest : request;
      const response = await new Promise<IncomingMessage>((resolve, reject) =>
        send(url, options, resolve).on('error', reject).end(body),
      );
      return this.#outcomeOf(response, await readBody(response));
    } catch (cause) {
      return { error: new CairnError('unavailable', `no response from ${url.host}`, { cause }) };
    } finally {
      cancel?.();
    }
  }

  #outcomeOf({ statusCode: status = 0, headers }: IncomingMessage, body: Uint8Array): Outcome {
    const { host } = this.deps.settings.url;
    if (status >= 300) {
      const code = retryableStatuses.includes(status) ? 'unavailable' : 'failed_precondition';
      const after = headers['retry-after'] ?? '0';
      const pause = /^\d+$/.test(after) ? 1000 * Number(after) : parseTime(after) - this.deps.clock.now();
      return {
        error: new CairnError(code, `${host} responded with status ${status}`),
        retryAfterMilliseconds: Math.min(pause || 0, spansRetryAfterMillisecondsMax),
      };
    }
    const { rejectedSpans = 0n, errorMessage } = partialSuccessIn(body) ?? {};
    if (rejectedSpans <= 0n) return {};
    return {
      error: new CairnError('failed_precondition', `${host} rejected some spans: ${errorMessage}`),
      rejectedCount: Number(rejectedSpans),
    };
  }
}

/** Truncates a long body. */
async function readBody(response: IncomingMessage): Promise<Uint8Array> {
  let body = Buffer.alloc(0);
  for await (const piece of response) {
    body = Buffer.concat([body, piece]);
    if (body.length > spansResponseBytesMax) break;
  }
  return body;
}

function partialSuccessIn(body: Uint8Array): PartialSuccess | undefined {
  try {
    return fromBinary(ExportResponseSchema, body).partialSuccess;
  } catch {
    // Some collectors acknowledge with text.
    return undefined;
  }
}
