// Flags for offline commands (fsck, rebuild). To open a bucket they need the same flags as the servers that use it.

import { Command } from 'commander';
import type { ServerConfig } from '../../server/config/config.js';
import { addServerFlags, configOf } from './server-flags.js';

export const offlineDataHelp = 'data directory; with --store, any directory that no server is using';

/** Adds all flags of `cairn serve`. Help shows only `--store`. */
export function addBucketFlags(command: Command): void {
  command.option('--store <url>', 'URL of the bucket; also pass the other "cairn serve" flags of its servers');
  const known = new Set(command.options.map(({ long }) => long));
  const serve = new Command();
  addServerFlags(serve);
  for (const option of serve.options) if (!known.has(option.long)) command.addOption(option.hideHelp());
}

/** Undefined if the blobs are stored in the data directory. */
export function bucketConfigOf(command: Command): ServerConfig | undefined {
  const { store, config } = command.opts<{ readonly store?: string; readonly config?: string }>();
  if (store === undefined && config === undefined) return undefined;
  const found = configOf(command);
  return found.bucket && { ...found, logLevel: 'error' };
}
