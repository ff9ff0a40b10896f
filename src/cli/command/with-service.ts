// Opens the service of the server that a command calls.

import type { FileClient } from '../../client/files/file-client.js';
import { type CommandContext, withContext } from './command-context.js';

/** Returns a variant of `withContext` whose function takes the opened service first. */
export function withService<Service>(open: (context: CommandContext) => Promise<Service>) {
  return <Args extends unknown[]>(work: (service: Service, context: CommandContext, ...args: Args) => Promise<void>) =>
    withContext(async (context, ...args: Args) => work(await open(context), context, ...args));
}

/** Runs `work` with a client of the file API, which is loaded on first use. */
export async function withFileClient<T>(
  { connection }: CommandContext,
  work: (client: FileClient) => Promise<T>,
): Promise<T> {
  const { FileClient } = await import('../../client/files/file-client.js');
  const client = new FileClient({ addresses: connection.urls, ...connection.options });
  try {
    return await work(client);
  } finally {
    client.close();
  }
}
