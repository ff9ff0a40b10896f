// What commands for a stopped store are told when its blobs are in an object store: the same as the servers before it.

import { Command } from 'commander';
import type { ServerConfig } from '../../server/config/config.js';
import { addServerFlags, configOf } from './server-flags.js';

/** Lets the command take all flags of `cairn serve`. Its help shows `--store` alone. */
export function addBucketFlags(command: Command): void {
  command.option('--store <url>', 'the blobs are in this object store; say all other flags of a server, too');
  const known = new Set(command.options.map(({ long }) => long));
  const serve = new Command();
  addServerFlags(serve);
  for (const option of serve.options) if (!known.has(option.long)) command.addOption(option.hideHelp());
}

/** Undefined if the blobs are in the data directory. */
export function bucketConfigOf(command: Command): ServerConfig | undefined {
  const { store, config } = command.opts<{ readonly store?: string; readonly config?: string }>();
  if (store === undefined && config === undefined) return undefined;
  const found = configOf(command);
  return found.bucket && { ...found, logLevel: 'error' };
}
