// A noisy neighbor in a full cache: a namespace with a quota of a tenth, which uploads three times the cache's size. The
// other builds should hit as often as in a cache that is a tenth smaller, and has no such neighbor.

import { connect } from '../src/client/client.js';
import { BuildTrace, type TracedAction } from './build-trace.js';
import { GrpcConnection } from './grpc-load.js';
import { concurrently } from './harness.js';
import { TraceClient } from './trace-client.js';
import { clientsCount } from './trace-run.js';

const quotaFraction = 0.1;
/** What the neighbor uploads while the others are measured, as a multiple of the cache's size. */
const uploadedFactor = 3;
const neighborInstance = 'neighbor';
/** The least ratio of the two hit rates. */
export const neighborHitsRatioMin = 0.95;

export interface SharedCache {
  readonly url: string;
  /** An admin's. */
  readonly token: string;
  close(): Promise<unknown>;
}

export interface NeighborTrace {
  readonly cacheBytes: number;
  /** The lookups of the other builds: to fill the cache, and while they are measured. */
  readonly fillingCount: number;
  readonly measuredCount: number;
  /** Starts an empty cache of this size. */
  open(bytesMax: number): Promise<SharedCache>;
}

/** Returns the hits of the other builds in 1,000 lookups. */
export async function compareNeighbor(trace: NeighborTrace): Promise<{ beside: number; alone: number }> {
  return { beside: await hitsOfOthers(trace, true), alone: await hitsOfOthers(trace, false) };
}

async function hitsOfOthers(trace: NeighborTrace, hasNeighbor: boolean): Promise<number> {
  const { cacheBytes, fillingCount, measuredCount } = trace;
  const quotaBytes = Math.floor(quotaFraction * cacheBytes);
  const { url, token, close } = await trace.open(hasNeighbor ? cacheBytes : cacheBytes - quotaBytes);
  const admin = connect(url, { token });
  const connection = await GrpcConnection.open(url, { authorization: `Bearer ${token}` });
  try {
    await (await admin.access()).setNamespace({ namespace: neighborInstance, quotaBytes });
    const [ownTrace, neighborTrace] = [new BuildTrace(cacheBytes), new BuildTrace(cacheBytes, 2)];
    const [filling, others] = [new TraceClient(), new TraceClient()];
    const neighbor = new TraceClient(undefined, neighborInstance);
    // Concurrent lookups of a new action would all miss, which would make the hits depend on the server's speed.
    const lastLookups = new WeakMap<TracedAction, Promise<void>>();
    const lookUpNext = (client: TraceClient) => {
      const action = ownTrace.next();
      const lookup = Promise.resolve(lastLookups.get(action)).then(() => client.lookUp(connection, action));
      lastLookups.set(action, lookup);
      return lookup;
    };
    await concurrently(clientsCount, fillingCount, () => lookUpNext(filling));
    await concurrently(clientsCount, measuredCount, async (index) => {
      await lookUpNext(others);
      const dueBytes = hasNeighbor ? (uploadedFactor * cacheBytes * (index + 1)) / measuredCount : 0;
      while (neighbor.uploadedBytes < dueBytes && neighbor.refusals.length === 0)
        await neighbor.lookUp(connection, neighborTrace.next());
    });
    const [refusal] = [...neighbor.refusals, ...others.refusals];
    if (refusal !== undefined) throw new Error(`the cache has refused an upload: ${refusal}`);
    return Math.round((1000 * others.hits) / others.lookups);
  } finally {
    connection.close();
    admin.close();
    await close();
  }
}
