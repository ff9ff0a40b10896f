// The --no-delta option of the commands that transfer files. It reaches the client through `ConnectionFlags`.

import type { Command } from 'commander';

export function addDeltaOption(command: Command): Command {
  return command.option('--no-delta', 'transfer changed files whole, instead of only their changed chunks');
}
