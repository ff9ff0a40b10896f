// Keeps a server from starting on a store that has lost its accounts.

import { CairnError } from '../../base/errors.js';
import { commandName } from '../../base/node/command-name.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import { accountsMarkFile } from '../../store/trust/accounts-mark.js';
import type { ServerConfig } from '../config/config.js';

export function accountsLost({ data, meta }: Pick<ServerConfig, 'data' | 'meta'>): CairnError {
  const addAdmin = `${commandName()} user add NAME --role admin`;
  const remedy =
    meta === 'level'
      ? `check --meta, put ${data}/meta back, restore a backup, or create a new admin with \`${addAdmin} --data ${data}\``
      : `check the flags that name the metadata, restore it, or start on loopback with --require-accounts and run \`${addAdmin}\``;
  const message = `this store had accounts, but its metadata has none, so the server would admit every caller: ${remedy}`;
  return new CairnError('failed_precondition', message);
}

/** Fails before the server creates new metadata, which would be in the way when an operator puts the old one back. */
export async function refuseMissingMetadata(config: ServerConfig): Promise<void> {
  const { data, meta, raft, requireAccounts } = config;
  const isOnlyCopy = meta === 'level' || (meta === 'raft' && raft.join.length === 0 && raft.initialMembers.length <= 1);
  if (!isOnlyCopy || requireAccounts) return;
  const hasMetadata = (await nodeFileSystem.list(data)).some((name) => name === 'meta' || name === 'raft');
  if (!hasMetadata && (await accountsMarkFile(data).isSet())) throw accountsLost(config);
}
