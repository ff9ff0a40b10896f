// A client for web pages.

import { systemClock } from '../../base/clock.js';
import { systemRandom } from '../../base/random.js';
import { browserEngine } from '../../lib/blake3/browser-engine.js';
import { ManagingClient } from '../managing-client.js';
import { type BrowserOptions, FetchCaller } from './fetch-caller.js';
import { fetchConnection } from './fetch-connection.js';

/**
 * A client of the server at this URL. If there are several addresses and one does not answer, the next
 * is asked. A server lets in pages of its own origin, and of those that its `--cors-origin` names.
 */
export function connect(urls: string | readonly string[], options: BrowserOptions = {}): ManagingClient {
  const connection = fetchConnection(new FetchCaller([urls].flat(), options, systemClock, systemRandom));
  return new ManagingClient({ connection, hashEngine: browserEngine });
}
