// Content to preview or download: a file version, a tree's file, or a blob. `read` verifies the bytes against digests.

import { type Digest, hashHex } from '../../base/digest.js';
import { CairnError, type FileDetails, parseHash } from '../../client/browser.js';
import { hrefTo } from '../state/route.js';
import type { Session } from '../state/session.js';
import type { Typed } from './content-kind.js';

export interface Content extends Typed {
  /** The last path segment is the download name. */
  readonly name: string;
  readonly size: number;
  /** URL relative to the web UI. */
  readonly path: string;
  read(range: Range): AsyncIterable<Uint8Array>;
  readonly related?: Related;
}

/** The files that a document can link to, by their full names: all files, or those of the same tree. */
export interface Related {
  hrefOf(name: string): string;
  open(name: string): Promise<Content>;
}

/** For previews that need all of the content in memory. */
export const previewBytesMax = 64 * 2 ** 20;

interface Range {
  readonly start: number;
  readonly length: number;
  readonly signal?: AbortSignal | undefined;
}

export function versionContent(session: Session, info: FileDetails): Content {
  const { blobs, files } = session;
  const { file_id: id, file_name: name, file_size: size, version, manifest } = info;
  const path = `api/v1/files/${encodeURIComponent(id)}?version=${version}`;
  const related: Related = {
    hrefOf: (other) => hrefTo('named', other),
    async open(other) {
      const file = await files.find(other);
      if (file === undefined) throw new CairnError('not_found', `there is no file ${JSON.stringify(other)}`);
      return versionContent(session, await files.info(file.file_id));
    },
  };
  return {
    name,
    type: info.content_type ?? undefined,
    encoding: info.s3_headers?.['content-encoding'],
    size,
    path,
    related,
    read: (range) => blobs.getFile(parseHash(manifest), range),
  };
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

export async function readPrefix(content: Content, length: number, signal: AbortSignal): Promise<Uint8Array> {
  if (length === 0) return new Uint8Array();
  return new Uint8Array(await (await readContent(content, { start: 0, length, signal })).arrayBuffer());
}
