// A watch on the local state. It pulls changes from the history and waits when there are none. It has no queue, so a
// slow watcher costs no memory; one that compaction overtakes fails with `out_of_range`.

import { CairnError } from '../base/errors.js';
import { spanOf } from './keys.js';
import type { KeyRange, WatchBatch, WatchOptions } from './kv.js';
import type { KvState } from './kv-state.js';

export async function* watchState(
  state: KvState,
  range: KeyRange,
  { from, signal, tellsProgress = false }: WatchOptions,
): AsyncGenerator<WatchBatch, never> {
  const span = spanOf(range);
  let wake = () => {};
  const onEvent = () => wake();
  const stopListening = state.onChange(onEvent);
  signal?.addEventListener('abort', onEvent);
  const throwIfEnded = () => {
    if (signal?.aborted) throw new CairnError('canceled', 'the watch was canceled');
    state.refuseWhenClosed();
  };
  try {
    for (let next = from; ;) {
      throwIfEnded();
      state.refuseCompacted(next);
      if (next > state.revision) {
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
        continue;
      }
      const { batches, through } = await state.changes(next, span);
      for (const batch of batches) {
        throwIfEnded();
        yield batch;
      }
      if (tellsProgress && batches.at(-1)?.revision !== through) yield { revision: through, events: [] };
      next = through + 1;
    }
  } finally {
    stopListening();
    signal?.removeEventListener('abort', onEvent);
  }
}
