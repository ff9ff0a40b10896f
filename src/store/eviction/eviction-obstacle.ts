// Why a cache cannot make space, and what it reports to its clients.

import { CairnError } from '../../base/errors.js';
import { formatBytes } from '../../base/text/quantities.js';

export type Obstacle =
  | { readonly cause: 'failure'; readonly error: Error }
  /** Names reference this many bytes. */
  | { readonly cause: 'names'; readonly bytes: number }
  /** Enough leases expire in this many seconds, unless they are renewed. */
  | { readonly cause: 'leases'; readonly seconds: number }
  /** Enough is evicted, but the log still has those bytes. */
  | { readonly cause: 'compaction' }
  /** Other servers use the oldest blobs, or writes in flight have reserved the space. */
  | { readonly cause: 'use' };

/** Infinite if only an operator can remove the obstacle. */
export function secondsUntilRetry(obstacle: Obstacle): number {
  if (obstacle.cause === 'leases') return obstacle.seconds;
  return obstacle.cause === 'use' || obstacle.cause === 'compaction' ? 1 : Number.POSITIVE_INFINITY;
}

export function describeObstacle(obstacle: Obstacle): string {
  switch (obstacle.cause) {
    case 'failure':
      return `the cache is full, and eviction is failing: ${obstacle.error.message}`;
    case 'names':
      return `the cache is full: ${formatBytes(Math.round(obstacle.bytes))} cannot be evicted, because files, trees or other names reference them, or quotas reserve them; "cairn cache save" stores directories that can be evicted`;
    case 'leases':
      return `the cache is full of leased blobs: try again in ${obstacle.seconds} s`;
    case 'compaction':
      return 'the cache is full, because compaction has not freed the space of evicted blobs';
    case 'use':
      return 'the cache is full, and its oldest blobs are in use: try again in 1 s';
  }
}

export function refusalFor(obstacle: Obstacle, advice: string | undefined): CairnError {
  if (obstacle.cause !== 'failure') {
    const message = describeObstacle(obstacle) + (advice === undefined ? '' : `; ${advice}`);
    return new CairnError('no_space', message, { limit: 'cache_size' });
  }
  const { error } = obstacle;
  // Other failures may quote a path or a peer's URL, which clients must not see.
  const isRefusal = error instanceof CairnError && error.code === 'failed_precondition';
  const cause = isRefusal ? (error.publicMessage ?? error.message) : 'see `cairn status`';
  const publicMessage = `the cache is full, and eviction is failing: ${cause}`;
  return new CairnError('no_space', describeObstacle(obstacle), { publicMessage });
}
