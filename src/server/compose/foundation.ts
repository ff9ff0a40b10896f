// What the main thread has built once its backend is open. The later steps of the composition all depend on it.

import type { RecordAudit } from '../../api/audit/audit-entry.js';
import type { ServingState } from '../../api/common/serving-state.js';
import type { Closers } from '../../base/async/closers.js';
import type { KvStore } from '../../meta/kv.js';
import type { Backend } from '../backend/backend.js';
import type { NodeView } from '../backend/follow-nodes.js';
import type { OpenedMetadata } from '../backend/open-metadata.js';
import type { ReleaseGate } from '../backend/release-gate.js';
import type { ServerConfig } from '../config/config.js';
import type { MainRuntime } from '../config/runtime.js';
import type { HealthMonitor } from '../health/health-monitor.js';
import type { SharedNumbers } from '../threads/shared-numbers.js';
import type { Tier } from '../tier/open-tier.js';
import type { NamespacesComposition } from './namespaces.js';

export interface Foundation extends MainRuntime {
  readonly config: ServerConfig;
  readonly serving: ServingState;
  readonly monitor: HealthMonitor;
  readonly numbers: SharedNumbers;
  readonly metadata: OpenedMetadata;
  readonly kv: KvStore;
  readonly nodeView: NodeView;
  readonly releaseGate: ReleaseGate;
  readonly backend: Backend;
  readonly namespaces: NamespacesComposition;
  /** Undefined without an audit log. */
  readonly audit: RecordAudit | undefined;
  /** Undefined unless the server has an upstream. */
  readonly tier: Tier | undefined;
  /** Receives the cleanup of what a step opens. */
  readonly closers: Closers;
  /** Throws during maintenance. */
  refuseWrites(): void;
}
