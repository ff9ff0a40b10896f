// Content to preview or download: a file version, a tree's file, or a blob. `read` verifies the bytes against digests.

import { type Digest, hashHex } from '../../base/digest.js';
import { type FileDetails, parseHash } from '../../client/browser.js';
import type { Session } from '../state/session.js';

export interface Content {
  /** The last path segment is the download name. The extension selects the preview. */
  readonly name: string;
  readonly size: number;
  /** URL relative to the web UI. */
  readonly path: string;
  read(range: Range): AsyncIterable<Uint8Array>;
}

interface Range {
  readonly start: number;
  readonly length: number;
  readonly signal?: AbortSignal | undefined;
}

export function versionContent({ blobs }: Session, info: FileDetails): Content {
  const { file_id: id, file_name: name, file_size: size, version, manifest } = info;
  const path = `api/v1/files/${encodeURIComponent(id)}?version=${version}`;
  return { name, size, path, read: (range) => blobs.getFile(parseHash(manifest!), range) };
}

export function blobContent({ blobs }: Session, digest: Digest, name: string): Content {
  const read = (range: Range) => blobs.get(digest, { ...range, verify: true });
  return { name, size: digest.size, path: `blobs/${hashHex(digest.hash)}`, read };
}

/** Bytes are moved into `Blob`s in batches of this size, which lets the browser spill large content to disk. */
const blobBatchBytes = 16 * 2 ** 20;

export async function readContent(content: Content, range: Range): Promise<Blob> {
  const handed: Blob[] = [];
  let pieces: BlobPart[] = [];
  let bytes = 0;
  for await (const piece of content.read(range)) {
    pieces.push(new Uint8Array(piece));
    bytes += piece.length;
    if (bytes < blobBatchBytes) continue;
    handed.push(new Blob(pieces));
    pieces = [];
    bytes = 0;
  }
  return new Blob([...handed, ...pieces]);
}
