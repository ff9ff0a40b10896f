// `connect` for web pages.

import { systemClock } from '../../base/clock.js';
import { systemRandom } from '../../base/random.js';
import { browserEngine } from '../../lib/blake3/browser-engine.js';
import { ManagingClient } from '../managing-client.js';
import { type BrowserOptions, FetchCaller } from './fetch-caller.js';
import { fetchConnection } from './fetch-connection.js';

/**
 * Creates a client. With several URLs, it fails over to the next one if a server does not respond. A server accepts
 * pages from its own origin and from those listed in its `--cors-origin`.
 */
export function connect(urls: string | readonly string[], options: BrowserOptions = {}): ManagingClient {
  const connection = fetchConnection(new FetchCaller([urls].flat(), options, systemClock, systemRandom));
  return new ManagingClient({ connection, hashEngine: browserEngine });
}
