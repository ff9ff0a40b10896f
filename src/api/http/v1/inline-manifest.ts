// Clients check a download against the file's manifest. A short manifest travels in a header, which saves them a request.

import { limits } from '../../../base/limits.js';
import type { OpenFile } from '../../../names/file/open-file.js';
import type { Exchange } from '../exchange.js';

/** The value of `Cairn-Manifest`: the manifest in base64. Undefined if the request does not ask for it, or if it is long. */
export async function inlineManifest(exchange: Exchange, file: OpenFile): Promise<string | undefined> {
  if (exchange.header('cairn-want-manifest') === undefined) return undefined;
  if (file.info.chunkCount > limits.inlineManifestChunksCountMax) return undefined;
  return Buffer.from(await file.manifestRoot()).toString('base64');
}
