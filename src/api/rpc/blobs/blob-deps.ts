// What the methods that look up, read and write blobs depend on, in the general handler and on the fast path.

import type { TurnBudget } from '../../../base/node/turn-budget.js';
import type { Outboards } from '../../../store/cas/outboards/outboards.js';
import type { ResumableWriteDeps } from '../../uploads/resumable-write.js';
import type { RpcDeps } from '../call/rpc-deps.js';
import type { KeptUntil } from './missing-digests.js';

export interface BlobDeps extends ResumableWriteDeps, Pick<RpcDeps, 'logger' | 'clock' | 'budget' | 'arePublic'> {
  /** Whether each call of the store costs a round trip to an upstream. */
  readonly isTier?: boolean;
  /** In a tier: reports that content moves on the link to the upstream, until the returned function is called. */
  readonly watchUpstream?: ((onProgress: () => void) => () => void) | undefined;
  /** Set only for calls from other nodes. */
  readonly isReplicaDraining?: (() => boolean) | undefined;
  /** The hash trees from which slices are proved. */
  readonly outboards: Pick<Outboards, 'open' | 'beginUpload'>;
  /** When a lease that begins now ends, in Unix milliseconds. Undefined if blobs stay until they are deleted. */
  readonly keptUntil?: KeptUntil | undefined;
  /** How many slices of one list of digests are looked up concurrently. */
  readonly negotiateConcurrency: number;
  /** Limits the lookups of all calls in one iteration of the event loop. */
  readonly lookups: TurnBudget;
}
