// Builds the mark phase of GC: the marks, their file, and the events after which they cannot be trusted.

import type { BackgroundTime } from '../../base/async/background-time.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import { MarksSaver } from '../../store/gc/marks-saver.js';
import { Reachability } from '../../store/gc/reachability.js';
import type { RetainingStore } from '../../store/gc/retaining-store.js';
import type { RootKind } from '../../store/gc/root.js';
import type { StoreTrust } from '../../store/trust/store-trust.js';
import type { Closers } from '../open/closers.js';
import { MarksFile } from '../open/marks-file.js';
import { version } from '../version.js';
import type { Foundation } from './foundation.js';

export interface MarksComposition {
  readonly reachability: Reachability;
  /** Starts their upkeep. Add the closers of everything that deletes blobs afterwards, so that it stops first. */
  keepMarks(retaining: Pick<RetainingStore, 'runExclusive'>, closers: Closers): void;
}

export function composeMarks(
  deps: Foundation & { readonly background: BackgroundTime },
  kinds: readonly RootKind[],
  trust: Pick<StoreTrust, 'verify'>,
): MarksComposition {
  const { config, logger, kv, clock, random, background } = deps;
  const file = new MarksFile({
    fs: nodeFileSystem,
    directory: config.data,
    kv,
    random,
    kinds,
    release: version,
    verifyMetadata: () => trust.verify(),
    onIgnored: (reason) => logger.info({ reason }, 'ignoring the saved GC marks'),
  });
  const reachability = new Reachability({ kv, clock, kinds, file: config.store === undefined ? file : undefined });
  return {
    reachability,
    keepMarks(retaining, closers) {
      // A restore of etcd, also under running servers, interrupts the watch of these rows.
      const { rows } = deps.nodeView;
      if (config.meta === 'etcd') closers.add(rows.onChange(() => rows.isCurrent || reachability.forget()));
      const saver = new MarksSaver({
        reachability,
        clock,
        background,
        runExclusive: (work) => retaining.runExclusive(work),
        onFailed: (err) => logger.warn({ err }, 'saving the GC marks failed'),
      });
      saver.start();
      closers.add(() => saver.close());
    },
  };
}
