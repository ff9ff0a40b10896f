// Sends spans to a collector by OTLP over HTTP, some at a time. A collector that does not answer is asked again, while a limited number
// of spans waits. Nobody else waits for it, and calls go on as ever.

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
  /** Cairn's. */
  readonly version: string;
  readonly clock: Clock;
  readonly random: Random;
  /** Told when spans can no longer be sent, and why; without an error, that they can again, and how many were lost. */
  readonly onTrouble: (error: CairnError | undefined, lostCount: number) => void;
}

/** Others ask for another attempt in vain. */
const passingStatuses = [429, 502, 503, 504];

export class SpanExporter {
  readonly #deps: SpanExporterDeps;
  readonly #waiting: FinishedSpan[] = [];
  #lostCount = 0;
  #isInTrouble = false;
  #cancelDelay = () => {};
  #sending: Promise<void> | undefined;
  /** Ends pauses, and then what is under way. */
  readonly #closing = new AbortController();
  readonly #closed = new AbortController();

  constructor(deps: SpanExporterDeps) {
    this.#deps = deps;
  }

  readonly add = (span: FinishedSpan): void => {
    const { clock, settings } = this.#deps;
    if (this.#closing.signal.aborted || this.#waiting.length === limits.spansWaitingCountMax) {
      this.#lostCount++;
      return;
    }
    this.#waiting.push(span);
    if (this.#sending !== undefined) return;
    if (this.#waiting.length === 1) this.#cancelDelay = clock.after(settings.delayMilliseconds, () => this.#send());
    if (this.#waiting.length === limits.spansPerRequestCountMax) this.#send();
  };

  /** Sends what there is, if that is quick. */
  async close(): Promise<void> {
    this.#closing.abort();
    const cancel = this.#deps.clock.after(limits.lastSpansMilliseconds, () => this.#closed.abort());
    this.#send();
    await this.#sending;
    cancel();
  }

  #send(): void {
    this.#cancelDelay();
    if (this.#waiting.length > 0) this.#sending ??= this.#sendAll();
  }

  async #sendAll(): Promise<void> {
    const { clock, random } = this.#deps;
    for (let failures = 0; this.#waiting.length > 0; ) {
      const spans = this.#waiting.slice(0, limits.spansPerRequestCountMax);
      const isLast = this.#closing.signal.aborted;
      const error = await this.#post(encodeSpans(this.#deps.settings.source, this.#deps.version, spans));
      const mayPass = error?.code === 'unavailable';
      if (error === undefined || !mayPass) this.#waiting.splice(0, spans.length);
      if (error !== undefined && !mayPass) this.#lostCount += spans.length;
      this.#tell(error);
      if (!mayPass) {
        failures = 0;
        continue;
      }
      if (isLast) break;
      await sleep(clock, backoff(failures++, limits.spansRetryMilliseconds, random), this.#closing.signal);
    }
    this.#sending = undefined;
  }

  #tell(error: CairnError | undefined): void {
    const isNews = this.#isInTrouble !== (error !== undefined) || (error === undefined && this.#lostCount > 0);
    this.#isInTrouble = error !== undefined;
    if (isNews) this.#deps.onTrouble(error, this.#lostCount);
    if (error === undefined) this.#lostCount = 0;
  }

  /** Resolves to why the collector has not taken them: `unavailable` if it may do so later. */
  async #post(spans: Uint8Array): Promise<CairnError | undefined> {
    const { clock, settings } = this.#deps;
    const { url, headers, isCompressed, answerMilliseconds } = settings;
    const late = new AbortController();
    const cancel = clock.after(answerMilliseconds, () => late.abort(new Error('no answer in time')));
    try {
      const answer = await fetch(url, {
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
      // Otherwise the connection could not be used again.
      await answer.arrayBuffer();
      if (answer.ok) return undefined;
      const code = passingStatuses.includes(answer.status) ? 'unavailable' : 'failed_precondition';
      return new CairnError(code, `${url.host} answers with status ${answer.status}`);
    } catch (cause) {
      return new CairnError('unavailable', `${url.host} does not answer`, { cause });
    } finally {
      cancel();
    }
  }
}
