// Exports spans in batches over OTLP/HTTP. Transient failures are retried with backoff while a bounded queue fills.
// Calls never wait for the export.

import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { backoff } from '../../base/async/backoff.js';
import { type Clock, sleep } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { Random } from '../../base/random.js';
import { encodeSpans, type FinishedSpan } from './finished-span.js';
import type { TraceSettings } from './trace-settings.js';

export interface SpanExporterDeps {
  readonly settings: Omit<TraceSettings, 'sampling'>;
  /** Cairn's version. */
  readonly version: string;
  readonly clock: Clock;
  readonly random: Random;
  /** Called with an error when export starts failing, and with the count of dropped spans when it recovers. */
  readonly onTrouble: (error: CairnError | undefined, lostCount: number) => void;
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

  constructor(private readonly deps: SpanExporterDeps) {}

  readonly add = (span: FinishedSpan): void => {
    const { clock, settings } = this.deps;
    if (this.#closing.signal.aborted || this.#waiting.length === limits.spansWaitingCountMax) {
      this.#lostCount++;
      return;
    }
    this.#waiting.push(span);
    if (this.#sending !== undefined) return;
    if (this.#waiting.length === 1) this.#cancelDelay = clock.after(settings.delayMilliseconds, () => this.#send());
    if (this.#waiting.length === limits.spansPerRequestCountMax) this.#send();
  };

  /** Flushes the queued spans, with a short timeout. */
  async close(): Promise<void> {
    this.#closing.abort();
    const cancel = this.deps.clock.after(limits.lastSpansMilliseconds, () => this.#closed.abort());
    this.#send();
    await this.#sending;
    cancel();
  }

  #send(): void {
    this.#cancelDelay();
    if (this.#waiting.length > 0) this.#sending ??= this.#sendAll();
  }

  async #sendAll(): Promise<void> {
    const { clock, random } = this.deps;
    for (let failures = 0; this.#waiting.length > 0; ) {
      const spans = this.#waiting.slice(0, limits.spansPerRequestCountMax);
      const isLast = this.#closing.signal.aborted;
      const error = await this.#post(encodeSpans(this.deps.settings.source, this.deps.version, spans));
      const isRetryable = error?.code === 'unavailable';
      if (error === undefined || !isRetryable) this.#waiting.splice(0, spans.length);
      if (error !== undefined && !isRetryable) this.#lostCount += spans.length;
      this.#report(error);
      if (!isRetryable) {
        failures = 0;
        continue;
      }
      if (isLast) break;
      await sleep(clock, backoff(failures++, limits.spansRetryMilliseconds, random), this.#closing.signal);
    }
    this.#sending = undefined;
  }

  #report(error: CairnError | undefined): void {
    const hasChanged = this.#isInTrouble !== (error !== undefined) || (error === undefined && this.#lostCount > 0);
    this.#isInTrouble = error !== undefined;
    if (hasChanged) this.deps.onTrouble(error, this.#lostCount);
    if (error === undefined) this.#lostCount = 0;
  }

  /** Resolves with the error, if any. Its code is `unavailable` if a retry may succeed. */
  async #post(spans: Uint8Array): Promise<CairnError | undefined> {
    const { clock, settings } = this.deps;
    const { url, headers, isCompressed, timeoutMilliseconds } = settings;
    const late = new AbortController();
    const cancel = clock.after(timeoutMilliseconds, () => late.abort(new Error('timed out')));
    try {
      const response = await fetch(url, {
        method: 'POST',
        headers: {
          ...headers,
          'content-type': 'application/x-protobuf',
          ...(isCompressed && { 'content-encoding': 'gzip' }),
        },
        body: isCompressed ? await promisify(gzip)(spans) : spans,
        redirect: 'error',
        signal: AbortSignal.any([late.signal, this.#closed.signal]),
      });
      // Drain the body, so that the connection can be reused.
      await response.arrayBuffer();
      if (response.ok) return undefined;
      const code = retryableStatuses.includes(response.status) ? 'unavailable' : 'failed_precondition';
      return new CairnError(code, `${url.host} responded with status ${response.status}`);
    } catch (cause) {
      return new CairnError('unavailable', `no response from ${url.host}`, { cause });
    } finally {
      cancel();
    }
  }
}
