// `connect` for web pages.

import { systemClock } from '../../base/clock.js';
import { systemRandom } from '../../base/random.js';
import { browserEngine } from '../../lib/blake3/browser-engine.js';
import { withSharedToken } from '../transport/token-source.js';
import { BrowserClient } from './browser-client.js';
import { FileClient } from './browser-file-client.js';
import { type BrowserOptions, FetchCaller } from './fetch-caller.js';
import { fetchConnection } from './fetch-connection.js';

/**
 * Creates a client. With several URLs, it fails over to the next one if a server does not respond. A server accepts
 * pages from its own origin and from those listed in its `--cors-origin`.
 */
export function connect(urls: string | readonly string[], given: BrowserOptions = {}): BrowserClient {
  const options = withSharedToken(given);
  const addresses = [urls].flat();
  const connection = fetchConnection(new FetchCaller(addresses, options, systemClock, systemRandom));
  return new BrowserClient({ connection, hashEngine: browserEngine, files: new FileClient({ ...options, addresses }) });
}
