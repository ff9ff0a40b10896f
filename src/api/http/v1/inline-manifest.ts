// Clients verify a download against the file's manifest. Sending a short one in a header saves them a request.

import type { Eventual } from '../../../base/async/eventual.js';
import type { FileInfo } from '../../../names/file/file-info.js';
import type { OpenFile } from '../../../names/file/open-file.js';
import type { RequestHead } from '../conditions.js';

/** Chunks of a manifest inlined in a download's header: 800 characters, where proxies allow 4 KiB for all headers. */
const inlineManifestChunksCountMax = 8;

/** A worker's cached version is the same object for all its requests. */
const inlined = new WeakMap<FileInfo, string>();

/** The base64 manifest for `Cairn-Manifest`. Undefined if it was not requested or is too long. */
export function inlineManifest(request: RequestHead, file: OpenFile): Eventual<string | undefined> {
  if (request.header('cairn-want-manifest') === undefined) return undefined;
  if (file.info.chunkCount > inlineManifestChunksCountMax) return undefined;
  return inlined.get(file.info) ?? readManifest(file);
}

async function readManifest(file: OpenFile): Promise<string> {
  const text = Buffer.from(await file.manifestRoot()).toString('base64');
  inlined.set(file.info, text);
  return text;
}
