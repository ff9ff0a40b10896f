// Clients verify a download against the file's manifest. Sending a short one in a header saves them a request.

import { limits } from '../../../base/limits.js';
import type { OpenFile } from '../../../names/file/open-file.js';
import type { Exchange } from '../exchange.js';

/** The base64 manifest for `Cairn-Manifest`. Undefined if it was not requested or is too long. */
export async function inlineManifest(exchange: Exchange, file: OpenFile): Promise<string | undefined> {
  if (exchange.header('cairn-want-manifest') === undefined) return undefined;
  if (file.info.chunkCount > limits.inlineManifestChunksCountMax) return undefined;
  return Buffer.from(await file.manifestRoot()).toString('base64');
}
