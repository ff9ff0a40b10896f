// Runs the health checks of one server, and updates its readiness from their results. A check never runs concurrently
// with itself; one that hangs or throws reports the state `unknown`. To add a condition, register a check in
// `compose/health.ts`, and list its code in docs/reference/conditions.md.

import type { ServingState } from '../../api/common/serving-state.js';
import { type Clock, sleep } from '../../base/clock.js';
import { healthLimits } from '../../base/limits/health.js';
import type { Condition, HealthPart } from '../../base/monitoring/health.js';

/** A condition as its check reports it. The monitor adds the component (`part`) and the node. */
export interface Finding extends Omit<Condition, 'part'> {
  /** The node refuses all reads, and /readyz gives `code` as the reason. */
  readonly refusesReads?: boolean | undefined;
}

export interface HealthCheck {
  readonly part: HealthPart;
  /** True if every node gets the same result, as with a bucket. The findings then name no node. */
  readonly isShared?: boolean;
  /** The polling interval, for a check that can make the server refuse writes. Other checks run only for a report. */
  readonly everyMilliseconds?: number;
  /** Runs before the `read` of each poll, and never for a report. For a check that counts its polls. */
  poll?(): void;
  /** `isOnDemand` is true if an operator is waiting for the result, so the check may send a probe request. */
  read(isOnDemand: boolean): readonly Finding[] | Promise<readonly Finding[]>;
}

export interface HealthMonitorDeps {
  readonly nodeId: string;
  readonly serving: Pick<ServingState, 'setReadOnly' | 'setReadObstacle' | 'reason' | 'readObstacle'>;
  readonly clock: Clock;
}

interface Source {
  readonly check: HealthCheck;
  findings: readonly Finding[];
  running?: { readonly since: number; readonly done: Promise<void> } | undefined;
  cancelPoll?: () => void;
}

export class HealthMonitor {
  readonly #sources: Source[] = [];
  #isClosed = false;

  constructor(private readonly deps: HealthMonitorDeps) {}

  get parts(): HealthPart[] {
    return this.#sources.map(({ check }) => check.part);
  }

  /** The conditions that `/healthz` and `/readyz` name. */
  get probed(): Pick<Condition, 'part' | 'code'>[] {
    const { reason, readObstacle } = this.deps.serving;
    const all = this.#sources.flatMap(({ check: { part }, findings }) => findings.map(({ code }) => ({ part, code })));
    return [...new Set([reason, readObstacle])].flatMap((named) => all.find(({ code }) => code === named) ?? []);
  }

  add(check: HealthCheck): void {
    const source: Source = { check, findings: [] };
    this.#sources.push(source);
    const { everyMilliseconds } = check;
    if (everyMilliseconds === undefined) return;
    const poll = () =>
      void this.#run(source, 'poll').then(() => {
        if (!this.#isClosed) source.cancelPoll = this.deps.clock.after(everyMilliseconds, poll);
      });
    poll();
  }

  /** For a component that pushes its findings. Each call of the returned function updates readiness immediately. */
  reporter(part: HealthPart): (findings: readonly Finding[]) => void {
    const source: Source = { check: { part, read: () => source.findings }, findings: [] };
    this.#sources.push(source);
    return (findings) => this.#record(source, findings);
  }

  /** Runs all checks. Never rejects, and waits for at most `healthWaitMillisecondsMax`. */
  async conditions(isOnDemand: boolean): Promise<Condition[]> {
    const { clock, nodeId } = this.deps;
    const done = new AbortController();
    void Promise.all(this.#sources.map((source) => this.#run(source, isOnDemand ? 'demand' : 'report'))).then(() =>
      done.abort(),
    );
    await sleep(clock, healthLimits.healthWaitMillisecondsMax, done.signal);
    return this.#sources.flatMap(({ check: { part, isShared }, findings, running }) => {
      const isStale = running !== undefined && clock.monotonic() - running.since > healthLimits.healthStaleMilliseconds;
      const current = isStale && findings.length === 0 ? [unknown(part, 'timed out')] : findings;
      return current.map(({ refusesReads: _, ...finding }) => ({
        part,
        ...(!isShared && { node: nodeId }),
        ...finding,
      }));
    });
  }

  close(): void {
    this.#isClosed = true;
    for (const { cancelPoll } of this.#sources) cancelPoll?.();
  }

  #run(source: Source, cause: 'poll' | 'report' | 'demand'): Promise<void> {
    if (source.running !== undefined) return source.running.done;
    const { check } = source;
    const failed = (error: unknown) => [unknown(check.part, `failed: ${(error as Error).message}`)];
    let result: ReturnType<HealthCheck['read']>;
    try {
      if (cause === 'poll') check.poll?.();
      result = check.read(cause === 'demand');
    } catch (error) {
      result = failed(error);
    }
    if (!(result instanceof Promise)) {
      this.#record(source, result);
      return Promise.resolve();
    }
    const done = result.catch(failed).then((findings) => {
      source.running = undefined;
      this.#record(source, findings);
    });
    source.running = { since: this.deps.clock.monotonic(), done };
    return done;
  }

  #record(source: Source, findings: readonly Finding[]): void {
    source.findings = findings;
    const { serving } = this.deps;
    const component = `check ${this.#sources.indexOf(source)}`;
    serving.setReadOnly(component, findings.find(({ refusesWrites }) => refusesWrites)?.code);
    serving.setReadObstacle(component, findings.find(({ refusesReads }) => refusesReads)?.code);
  }
}

function unknown(part: HealthPart, outcome: string): Finding {
  const message = `the ${part} health check ${outcome}`;
  return { code: 'check_failed', state: 'unknown', message, advice: "read the server's log" };
}
