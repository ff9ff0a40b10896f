// The coordinator's failure detector. It is in memory only: a new coordinator assumes that all nodes were just heard.

import type { Clock } from '../base/clock.js';
import { clusterLimits } from '../base/limits/cluster.js';

/** In a large cluster, the heartbeat interval grows to this much per node. */
const heartbeatMillisecondsPerNode = 2;
/** Missed heartbeats after which a node is suspect, and after which it is offline. */
const suspectHeartbeatsCount = 3;
const offlineHeartbeatsCount = 10;

export interface NodeStats {
  readonly activeStreams: number;
  readonly connectedClients: number;
  /** Fractions of the machine's total, from 0 to 1. */
  readonly cpuUsage: number;
  readonly memoryUsage: number;
  readonly capacityBytes: number;
  readonly usedBytes: number;
  readonly blobCount: number;
}

export interface Heartbeat {
  /** Time of arrival, in milliseconds of Unix time. */
  readonly time: number;
  readonly stats: NodeStats;
}

export interface NodeReport {
  readonly nodeId: string;
  readonly isSuspect: boolean;
  /** Undefined until the first heartbeat arrives. */
  readonly heartbeat: Heartbeat | undefined;
}

interface LatestHeartbeat {
  /** By the monotonic clock. */
  readonly at: number;
  readonly heartbeat: Heartbeat | undefined;
}

export class Heartbeats {
  readonly #clock: Pick<Clock, 'now' | 'monotonic'>;
  #latest = new Map<string, LatestHeartbeat>();
  #expectedAt: number;

  constructor(clock: Pick<Clock, 'now' | 'monotonic'>) {
    this.#clock = clock;
    this.#expectedAt = clock.monotonic();
  }

  /** The heartbeat interval, which grows with the number of nodes. */
  get intervalMilliseconds(): number {
    return Math.max(clusterLimits.heartbeatMilliseconds, this.#latest.size * heartbeatMillisecondsPerNode);
  }

  /** Sets the monitored nodes; call this once per interval. A new node counts as having just sent a heartbeat. */
  expect(nodeIds: readonly string[]): void {
    const now = this.#clock.monotonic();
    // Time during which this process was paused does not count against the nodes.
    const pause = now - this.#expectedAt;
    const missed = pause > 2 * this.intervalMilliseconds ? pause : 0;
    const fresh = { at: now, heartbeat: undefined };
    this.#latest = new Map(
      nodeIds.map((nodeId) => {
        const latest = this.#latest.get(nodeId);
        return [nodeId, latest === undefined ? fresh : { ...latest, at: Math.min(now, latest.at + missed) }];
      }),
    );
    this.#expectedAt = now;
  }

  record(nodeId: string, stats: NodeStats): void {
    this.#latest.set(nodeId, { at: this.#clock.monotonic(), heartbeat: { time: this.#clock.now(), stats } });
  }

  isSilent(nodeId: string): boolean {
    return this.#missed(nodeId) >= offlineHeartbeatsCount;
  }

  report(nodeId: string): NodeReport | undefined {
    const latest = this.#latest.get(nodeId);
    if (latest === undefined) return undefined;
    const isSuspect = this.#missed(nodeId) >= suspectHeartbeatsCount;
    return { nodeId, isSuspect, heartbeat: latest.heartbeat };
  }

  #missed(nodeId: string): number {
    const latest = this.#latest.get(nodeId);
    return latest === undefined ? 0 : (this.#clock.monotonic() - latest.at) / this.intervalMilliseconds;
  }
}
