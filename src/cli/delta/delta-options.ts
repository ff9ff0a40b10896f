// The --no-delta and --like options of the commands that transfer files.

import type { Command } from 'commander';
import { CairnError } from '../../base/errors.js';
import type { CommandContext } from '../command/command-context.js';

/** The flag reaches the client through `ConnectionFlags`. */
export function addDeltaOption(command: Command): Command {
  return command.option('--no-delta', 'transfer changed files whole, instead of only their changed chunks');
}

/** Resolves the argument of --like. A base is only a hint, so an unknown one gets a warning instead of an error. */
export async function likeOf<Base>(
  { log }: Pick<CommandContext, 'log'>,
  text: string | undefined,
  resolve: (text: string) => Promise<Base>,
): Promise<Base | undefined> {
  try {
    return text === undefined ? undefined : await resolve(text);
  } catch (error) {
    if (!(error instanceof CairnError) || error.code !== 'not_found') throw error;
    log(`warning: --like is ignored: ${error.message}`);
    return undefined;
  }
}
