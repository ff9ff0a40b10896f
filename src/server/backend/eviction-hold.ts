// Keeps a cache server from evicting the blobs of a bucket that it shares with a server without a size limit. That server
// vetoes evictions only while it runs, so its restart would otherwise let one mistaken `--cache` empty the bucket. The cache
// servers therefore record it in the metadata, and evict nothing until it returns as a cache, or one of them has run
// for a day without it. The day begins again at each start: while no cache server runs, no process records that server.

import type { Clock } from '../../base/clock.js';
import type { Task } from '../../base/tasks/task.js';
import type { TaskRunner } from '../../base/tasks/task-runner.js';
import { shellWord } from '../../base/text/shell-word.js';
import type { Nodes } from '../../cluster/nodes.js';
import type { FollowedRows } from '../../meta/followed-rows.js';
import { keyText, textKey } from '../../meta/keys.js';
import type { KvStore } from '../../meta/kv.js';
import { hasSizeLimit } from '../config/shared-settings.js';
import type { HealthCheck } from '../health/health-monitor.js';

/** How long a cache server must run without seeing such a server before it ends the hold. */
export const evictionHoldMilliseconds = 24 * 3_600_000;
const evictionHoldCheckMilliseconds = 60_000;

const prefix = 'cluster/unlimited/';

export interface EvictionHoldDeps {
  readonly kv: Pick<KvStore, 'txn'>;
  readonly rows: Pick<FollowedRows, 'under'>;
  readonly nodes: Pick<Nodes, 'list' | 'find' | 'onChange'>;
  readonly nodeId: string;
  /** A server that has stopped may still be listed. */
  mayHaveSession(nodeId: string): boolean;
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly tasks: Pick<TaskRunner, 'add'>;
}

export class EvictionHold {
  readonly #task: Task;
  #seenAt: number;

  constructor(private readonly deps: EvictionHoldDeps) {
    this.#seenAt = deps.clock.monotonic();
    this.#task = deps.tasks.add({
      name: 'eviction-hold',
      intervalMilliseconds: evictionHoldCheckMilliseconds,
      run: () => this.#update(),
    });
  }

  /** Returns a function that stops it. */
  start(): () => Promise<void> {
    const unsubscribe = this.deps.nodes.onChange(() => this.#task.wake());
    this.#task.start();
    this.#task.wake();
    return () => {
      unsubscribe();
      return this.#task.close();
    };
  }

  get isHeld(): boolean {
    return this.#recorded().length + this.#running().length > 0;
  }

  /** While such a server runs, the health report names the difference instead. */
  readonly check: HealthCheck = {
    part: 'cache',
    isShared: true,
    read: () => {
      const running = this.#running();
      const stopped = this.#recorded().filter((nodeId) => !running.includes(nodeId));
      return stopped.map((nodeId) => ({
        code: 'eviction_paused',
        state: 'degraded',
        message: `eviction is paused until a cache server has run for a day without a restart, because ${nodeId} has used this bucket without a size limit`,
        advice: `unless this deployment is meant to be a cache, restart its servers without --cache and --max-size; to evict now, run \`cairn meta del ${shellWord(prefix + nodeId)}\``,
      }));
    },
  };

  #running(): string[] {
    const { nodes, nodeId: self, mayHaveSession } = this.deps;
    const unlimited = nodes.list().filter((node) => hasSizeLimit(node) === false);
    return unlimited.map(({ nodeId }) => nodeId).filter((nodeId) => nodeId !== self && mayHaveSession(nodeId));
  }

  #recorded(): string[] {
    return [...this.deps.rows.under(prefix)].map(({ key }) => keyText(key).slice(prefix.length));
  }

  async #update(): Promise<void> {
    const { kv, nodes, clock } = this.deps;
    const [running, recorded] = [this.#running(), this.#recorded()];
    if (running.length > 0) this.#seenAt = clock.monotonic();
    for (const nodeId of running.filter((each) => !recorded.includes(each))) {
      await kv.txn({ success: [{ kind: 'put', key: textKey(prefix + nodeId), value: new Uint8Array(0) }] });
    }
    const hasExpired = clock.monotonic() - this.#seenAt >= evictionHoldMilliseconds;
    for (const nodeId of recorded) {
      const node = nodes.find(nodeId);
      if (!hasExpired && !(node && hasSizeLimit(node))) continue;
      await kv.txn({ success: [{ kind: 'delete', range: { start: textKey(prefix + nodeId) } }] });
    }
  }
}
