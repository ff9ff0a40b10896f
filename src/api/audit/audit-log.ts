// Appends audit entries to a file, one JSON object per line. Each kind of entry has its own rate limit, so a flood of one
// kind neither fills the disk nor hides another. What is dropped is counted in a line of its own. The file is opened for
// each write, so it can be rotated by renaming it. A failing disk never fails or delays a request.

import { type Clock, formatTime } from '../../base/clock.js';
import { limits } from '../../base/limits.js';
import type { Logger } from '../../base/logger.js';
import type { AuditEntry } from './audit-entry.js';

export interface AuditLogDeps {
  /** Appends text to the file. */
  append(text: string): Promise<void>;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class AuditLog {
  /** Token buckets, by kind. `at` is in monotonic time. */
  readonly #buckets = new Map<string, { readonly count: number; readonly at: number }>();
  /** The dropped entries that are not reported yet, by kind. */
  readonly #dropped = new Map<string, number>();
  #waiting: string[] = [];
  #writing: Promise<void> | undefined;
  #cancelReport: (() => void) | undefined;
  #isFailing = false;

  constructor(private readonly deps: AuditLogDeps) {}

  /** Whether the last write failed. The report of the lost lines retries it. */
  get isFailing(): boolean {
    return this.#isFailing;
  }

  record({ event, account, address, method, outcome, details }: AuditEntry): void {
    // Anyone can cause these, so refusals of known callers have a limit of their own.
    const isFailedLogin = event === 'login' && outcome !== 'ok';
    const kind = isFailedLogin ? 'failed login' : event === 'refused' && !account ? 'refused anonymous' : event;
    const perSecond =
      isFailedLogin || event === 'refused' ? limits.auditRefusalsPerSecondMax : limits.auditChangesPerSecondMax;
    if (this.#waiting.length < limits.auditWaitingCountMax && this.#take(kind, perSecond)) {
      this.#write({ event, account: account || undefined, address, method, outcome, ...details });
    } else this.#drop(kind, 1);
  }

  /** Resolves when all entries are written. */
  async close(): Promise<void> {
    this.#report();
    await this.#writing;
    this.#cancelReport?.();
  }

  #take(kind: string, perSecond: number): boolean {
    const now = this.deps.clock.monotonic();
    const { count, at } = this.#buckets.get(kind) ?? { count: limits.auditBurstCountMax, at: now };
    const available = Math.min(limits.auditBurstCountMax, count + (perSecond * (now - at)) / 1000);
    if (available >= 1) this.#buckets.set(kind, { count: available - 1, at: now });
    return available >= 1;
  }

  #drop(kind: string, count: number): void {
    this.#dropped.set(kind, (this.#dropped.get(kind) ?? 0) + count);
    this.#cancelReport ??= this.deps.clock.after(limits.auditDroppedReportMilliseconds, () => this.#report());
  }

  #report(): void {
    this.#cancelReport?.();
    this.#cancelReport = undefined;
    for (const [kind, count] of this.#dropped) this.#write({ event: 'dropped', kind, count });
    this.#dropped.clear();
  }

  #write(fields: object): void {
    const line = JSON.stringify({ time: formatTime(this.deps.clock.now()), ...fields }, bounded);
    // JSON allows these in a string, but terminals and editors would act on them.
    this.#waiting.push(`${line.replace(/[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu, escaped)}\n`);
    this.#writing ??= this.#flush();
  }

  async #flush(): Promise<void> {
    while (this.#waiting.length > 0) {
      const lines = this.#waiting;
      this.#waiting = [];
      try {
        await this.deps.append(lines.join(''));
        this.#isFailing = false;
      } catch (err) {
        this.#isFailing = true;
        if (!this.#dropped.has('unwritten')) this.deps.logger.error({ err }, 'writing the audit log failed');
        this.#drop('unwritten', lines.length);
      }
    }
    this.#writing = undefined;
  }
}

function bounded(_key: string, value: unknown): unknown {
  const { auditTextCharactersMax: characters, auditListCountMax: count } = limits;
  if (typeof value === 'string' && value.length > characters) return `${value.slice(0, characters)}…`;
  if (Array.isArray(value) && value.length > count)
    return [...value.slice(0, count), `and ${value.length - count} more`];
  return value;
}

function escaped(character: string): string {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
}
