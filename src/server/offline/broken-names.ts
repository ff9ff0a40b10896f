// Finds the names that reference a missing or damaged blob.

import { systemClock } from '../../base/clock.js';
import { emptyDigest, hashesEqual, hashLength, toHash } from '../../base/digest.js';
import type { KvStore } from '../../meta/kv.js';
import type { BucketStore } from '../../store/bucket/bucket-store.js';
import { CallbackMarks } from '../../store/gc/marks.js';
import { Reachability } from '../../store/gc/reachability.js';
import { describeRoot } from '../../store/gc/root.js';
import { dataKinds } from '../data-kinds.js';

/** No entry has this hash, so the description has no path. */
const noBlob = toHash(new Uint8Array(hashLength));
/** Broken names that a rebuild lists. */
const brokenNamesCountMax = 10_000;

/** Returns their descriptions, at most `brokenNamesCountMax`. Reads the tree nodes and manifests, but no content. */
export async function findBrokenNames(store: Pick<BucketStore, 'open' | 'hasIntact'>, kv: KvStore): Promise<string[]> {
  const kinds = dataKinds.roots({ store, kv }, ({ isDerived }) => !isDerived);
  const broken = new Set<string>();
  let lacksBlob = false;
  const newMarks = () =>
    new CallbackMarks((hash) => {
      lacksBlob ||= !hashesEqual(hash, emptyDigest.hash) && !store.hasIntact(hash);
    });
  let marks = newMarks();
  for await (const root of new Reachability({ kv, clock: systemClock, kinds }).roots()) {
    if ((await root.mark(marks)) && !lacksBlob) continue;
    if (broken.add(await describeRoot(root, noBlob)).size === brokenNamesCountMax) break;
    // Marks skip the nodes that they have entered, and another root may share the broken one.
    [marks, lacksBlob] = [newMarks(), false];
  }
  return [...broken];
}
