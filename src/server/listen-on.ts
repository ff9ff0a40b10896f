// Listens at a configured address.

import type { Listener } from '../api/listener/acceptor.js';
import { listenFailure } from '../base/node/listen-failure.js';
import type { ListenAddress } from './config/config.js';

/** Answers the port. `unavailable` when it cannot listen at the address. */
export async function listenOn(listener: Pick<Listener, 'listen'>, address: ListenAddress): Promise<number> {
  try {
    return (await listener.listen({ host: address.host, port: address.port })).port;
  } catch (cause) {
    throw listenFailure(cause, address, '--listen');
  }
}
