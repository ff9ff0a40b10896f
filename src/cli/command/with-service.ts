// Commander actions for a family of commands that all call one service of the server.

import { type CommandContext, withContext } from './command-context.js';

/** Returns a variant of `withContext` whose function takes the opened service first. */
export function withService<Service>(open: (context: CommandContext) => Promise<Service>) {
  return <Args extends unknown[]>(work: (service: Service, context: CommandContext, ...args: Args) => Promise<void>) =>
    withContext(async (context, ...args: Args) => work(await open(context), context, ...args));
}
