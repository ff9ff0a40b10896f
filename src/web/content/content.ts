// Bytes that somebody may look at or save: a version of a file, a file of a tree, a blob. What the page itself reads of them is
// proven to be what their digests say.

import { type Digest, hashHex } from '../../base/digest.js';
import { type FileDetails, parseHash } from '../../client/browser.js';
import type { Session } from '../state/session.js';

export interface Content {
  /** Its last part is what it is saved as, and its ending says what it is. */
  readonly name: string;
  readonly size: number;
  /** Where the server has it, seen from the page. */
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

/** So many bytes at a time are handed to the browser, which keeps them on the disk where they are many. */
const handedBytes = 16 * 2 ** 20;

/** All bytes of a range. */
export async function readContent(content: Content, range: Range): Promise<Blob> {
  const handed: Blob[] = [];
  let pieces: BlobPart[] = [];
  let bytes = 0;
  for await (const piece of content.read(range)) {
    pieces.push(new Uint8Array(piece));
    bytes += piece.length;
    if (bytes < handedBytes) continue;
    handed.push(new Blob(pieces));
    pieces = [];
    bytes = 0;
  }
  return new Blob([...handed, ...pieces]);
}
