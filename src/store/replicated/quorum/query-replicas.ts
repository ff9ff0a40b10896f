// Scatter-gather query about many blobs or key records, with one request per node.

import { unlessCanceled } from '../../../base/async/interruptible.js';
import type { BlobStore } from '../../../base/blob-store.js';
import type { Clock } from '../../../base/clock.js';
import type { BlobHash } from '../../../base/digest.js';
import { errorCode } from '../../../base/errors.js';
import { isSilence, type NodeStores } from '../peers/node-stores.js';
import type { ClusterMap } from '../placement/cluster-map.js';
import { partitionOf } from '../placement/placement.js';
import { type CopyAttempt, gatherCopies, type Verdict, verdictOnAll } from './await-quorum.js';

export interface AskAboutDeps<Store = BlobStore> {
  readonly map: Pick<ClusterMap, 'placement'>;
  readonly nodes: Pick<NodeStores<Store>, 'ask'>;
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
}

/** The responses about one blob. */
export interface Answers<T> {
  readonly given: T[];
  /** The ids of the nodes that responded, in the order of `values`. */
  readonly givers: string[];
  /** The ids of the queried nodes that have not responded. */
  readonly silent: Set<string>;
}

/**
 * Queries each blob on the nodes that `nodesOf` returns for its partition. `judge` gives the verdict for one blob. Once
 * no blob is `open`, the remaining nodes get at most a grace period.
 */
export async function askAbout<T, Store = BlobStore>(
  { map, nodes, clock }: AskAboutDeps<Store>,
  hashes: readonly BlobHash[],
  nodesOf: (group: number) => readonly string[],
  ask: (store: Store, hashes: readonly BlobHash[]) => Promise<readonly T[]>,
  judge: (answers: Answers<T>, index: number) => Verdict = () => 'open',
): Promise<Answers<T>[]> {
  const answers = hashes.map((): Answers<T> => ({ given: [], givers: [], silent: new Set() }));
  const nodesOfGroup = new Map<number, readonly string[]>();
  const questions = new Map<string, number[]>();
  for (const [at, hash] of hashes.entries()) {
    const group = partitionOf(map.placement, hash);
    let names = nodesOfGroup.get(group);
    if (names === undefined) {
      names = nodesOf(group);
      nodesOfGroup.set(group, names);
    }
    for (const nodeId of names) {
      answers[at]!.silent.add(nodeId);
      const question = questions.get(nodeId);
      if (question === undefined) questions.set(nodeId, [at]);
      else question.push(at);
    }
  }
  const attempts = [...questions].map(([nodeId, indexes]): CopyAttempt<void> => {
    const some = indexes.length === hashes.length ? hashes : indexes.map((at) => hashes[at]!);
    const run = async (stopped: AbortSignal) => {
      const given = await nodes.ask(nodeId, (store) => unlessCanceled(ask(store, some), stopped), stopped);
      for (const [i, at] of indexes.entries()) {
        answers[at]!.given.push(given[i]!);
        answers[at]!.givers.push(nodeId);
        answers[at]!.silent.delete(nodeId);
      }
    };
    return { nodeId, run };
  });
  const judgeAll = () => verdictOnAll(answers.length, (index) => judge(answers[index]!, index));
  const { failed } = await gatherCopies(attempts, judgeAll, clock);
  for (const error of failed.values()) if (!isSilence(error) && errorCode(error) !== 'canceled') throw error;
  return answers;
}
