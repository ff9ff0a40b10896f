// Decides when a file travels through `/files/{name}`, which needs neither a lookup nor a session. A proxy may block
// the route, so every use has a fallback under `/api/v1`.

import { CairnError } from '../../base/errors.js';
import { failedToConnect } from '../../base/network/failed-to-connect.js';
import type { FileIdentity } from './file-identity.js';
import type { OpenedDownload } from './resumed-download.js';

/** Calls that go straight to the fallback once it was needed. The next one tries again, since the refusal may have ended. */
export const skippedCallsCount = 100;
/** Longer names are invalid, which the fallback reports. */
const nameLengthMax = 1024;
/** Proxies and `fetch` remove empty and dot segments, and some proxies decode or refuse these characters. */
const fragileName = /(^|\/)\.{0,2}(\/|$)|[\\%?#\p{Cc}\p{Cs}]/u;

/** Uploads and downloads have one each, because a proxy may pass only one of them. */
export class DirectRoute {
  #skipsLeft = 0;

  /** Calls `fallBack` if the route cannot be used for this name, or if `direct` resolves to undefined. */
  async use<T>(name: string, direct: (path: string) => Promise<T | undefined>, fallBack: () => Promise<T>): Promise<T> {
    if (name.length > nameLengthMax || fragileName.test(name)) return fallBack();
    if (this.#skipsLeft > 0) {
      this.#skipsLeft--;
      return fallBack();
    }
    const result = await direct(`/files/${name.split('/').map(encodeURIComponent).join('/')}`);
    if (result !== undefined) return result;
    const other = await fallBack();
    // Only this success shows that the route was at fault, and not the request.
    this.#skipsLeft = skippedCallsCount;
    return other;
  }
}

/**
 * Returns the response to a direct download, if it names its version and manifest. It leaves most failures to the fallback,
 * which has the retries, and the errors of the file API.
 */
export async function identified<T extends OpenedDownload & FileIdentity>(request: Promise<T>): Promise<T | undefined> {
  const response = await request.catch((error: unknown) => {
    if (!(error instanceof CairnError) || error.code === 'canceled' || failedToConnect(error)) throw error;
  });
  return response?.version !== undefined && response.manifest !== undefined ? response : void response?.body.destroy();
}
