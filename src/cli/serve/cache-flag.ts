// Expands `--cache SIZE` to the flags that it stands for. Those that are given too take precedence.

import type { Command } from 'commander';
import { CairnError } from '../../base/errors.js';
import { parseGateways } from '../../server/config/parse-settings.js';

/** Call it after the configuration file is applied. Throws `invalid_argument` for an ambiguous combination. */
export function expandCacheFlag(command: Command): void {
  const { cache, cacheSize, store, upstream, gateway, whenFull } = command.opts<Record<string, unknown>>();
  if (cache === undefined) return;
  const sizeSource = command.getOptionValueSource('maxSize');
  if (sizeSource === command.getOptionValueSource('cache')) {
    throw new CairnError('invalid_argument', '--cache and --max-size both set the size limit: pass only one');
  }
  // Mistaking one flag for the other would empty a bucket that has no mark as permanent, such as one with a gateway.
  if (store !== undefined && cacheSize === undefined) {
    throw new CairnError(
      'invalid_argument',
      'with --store, --cache evicts blobs from the bucket, and --cache-size limits the local read cache: pass both, or only --cache-size',
    );
  }
  if (sizeSource !== 'cli') command.setOptionValue('maxSize', cache);
  command.setOptionValue('gateway', gateway ?? parseGateways('all'));
  // A tier always evicts, and refuses `--when-full`.
  if (upstream === undefined) command.setOptionValue('whenFull', whenFull ?? 'evict');
}
