// Binds a listener to a configured address.

import type { Listener } from '../api/listener/acceptor.js';
import { listenFailure } from '../base/node/listen-failure.js';
import type { ListenAddress } from './config/config.js';

/** Returns the bound port. Throws `unavailable` if the address cannot be bound. */
export async function listenOn(listener: Pick<Listener, 'listen'>, address: ListenAddress): Promise<number> {
  try {
    return (await listener.listen({ host: address.host, port: address.port })).port;
  } catch (cause) {
    throw listenFailure(cause, address, '--listen');
  }
}
