// The size of V8's young generation in every thread of a server. Node 24 would let each half grow to 64 MiB.

import type { ServerConfig } from './config.js';

/** Returns the size of each half. Requests that wait for other machines live longer, so they get Node 20's. */
export function semiSpaceMebibytesOf({ cache, meta }: Pick<ServerConfig, 'meta'> & { cache?: unknown }): number {
  return cache !== undefined || meta === 'level' ? 8 : 16;
}
