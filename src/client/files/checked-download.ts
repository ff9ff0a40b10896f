// Checks the download of a whole file against its manifest, chunk by chunk. The entity tag of a download is the manifest's hash, and
// the manifest's nodes are blobs, so a version that is stored meanwhile cannot mix in. A server sends a short manifest along on
// request; otherwise each node costs one request, and covers 512 chunks. Memory holds one node of each level, and one chunk.

import type { BlobHandle } from '../../base/blob-store.js';
import { concatBytes } from '../../base/bytes.js';
import { type BlobHash, formatHash, hashesEqual, hashHex, parseHash, toDigest } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { decodeManifestNode } from '../../format/chunk/manifest-node.js';
import { ManifestReader, type PlacedChunk } from '../../format/chunk/manifest-reader.js';
import type { HashEngine, Hasher } from '../../lib/blake3/hash-engine.js';
import type { HttpCall } from './http-call.js';
import { piecesOf } from './read-body.js';

export interface NamedManifest {
  readonly root: BlobHash;
  /** The root node in base64, if the response had it. */
  readonly inline?: string | undefined;
}

export interface CheckDeps {
  readonly engine: HashEngine;
  readonly signal: AbortSignal | undefined;
  /** Sends a request, which must not wait for the connection of the download. */
  call(call: HttpCall): Promise<{ readonly body: AsyncIterable<Uint8Array> }>;
}

type Header = (name: string) => string | null | undefined;

const proxyHint = 'if a proxy is in the way, it must pass /blobs on';

/** Asks the server to send a short manifest with the file. */
export const wantsManifest = { 'cairn-want-manifest': '1' } as const;

/** The manifest that the headers of a download name. Proxies may weaken an entity tag, extend it, or drop it. */
export function manifestNamedBy(header: Header): NamedManifest | undefined {
  const [hash] = /blake3:[0-9a-f]{64}/.exec(header('etag') ?? '') ?? [];
  return hash === undefined ? undefined : { root: parseHash(hash), inline: header('cairn-manifest') ?? undefined };
}

/** Throws `corrupt` for a response that is clearly not stored content, such as a proxy's login page. */
export function refuseForeignContent(header: Header): void {
  const type = header('content-type') ?? 'application/octet-stream';
  if (!type.startsWith('application/octet-stream') && manifestNamedBy(header) === undefined) throw foreignContent(type);
}

export function foreignContent(contentType: string): CairnError {
  return new CairnError('corrupt', `the response is ${contentType}, not stored content: does a proxy want a login?`);
}

/**
 * Reads the root of a manifest, and returns a function that passes the file's bytes on once they are checked. That function throws
 * `corrupt` at the first chunk that differs. Of a chunk above `heldBackBytesMax`, only the end waits for the check.
 */
export async function openFileCheck(
  manifest: NamedManifest | undefined,
  deps: CheckDeps,
): Promise<(pieces: AsyncIterable<Uint8Array>) => AsyncGenerator<Uint8Array>> {
  if (manifest === undefined) {
    throw new CairnError('corrupt', 'the download cannot be checked: does a proxy remove its ETag header?');
  }
  const { root, inline } = manifest;
  const checkedNode = (hash: BlobHash, node: Uint8Array): Uint8Array => {
    if (hashesEqual(deps.engine.hash(node), hash)) return node;
    throw new CairnError(
      'corrupt',
      `the server sent other bytes than ${formatHash(hash)}, the file's manifest; ${proxyHint}`,
    );
  };
  const rootNode = checkedNode(root, inline === undefined ? await fetchNode(root, deps) : fromBase64(inline));
  const open = async (hash: BlobHash): Promise<BlobHandle> => {
    const node = hashesEqual(hash, root) ? rootNode : checkedNode(hash, await fetchNode(hash, deps));
    return { digest: toDigest(hash, node.length), localPath: undefined, read: async () => node, close: async () => {} };
  };
  const { bytes, chunkCount } = decodeManifestNode(rootNode);
  return (pieces) =>
    checked(pieces, new ManifestReader({ open }, { root, bytes, chunkCount }).chunksFrom(0), deps.engine);
}

async function* checked(
  pieces: AsyncIterable<Uint8Array>,
  chunks: AsyncIterator<PlacedChunk>,
  engine: HashEngine,
): AsyncGenerator<Uint8Array> {
  let chunk: PlacedChunk | undefined = (await chunks.next()).value;
  let hasher: Hasher | undefined;
  let at = 0;
  let releasedEnd = 0;
  const held: Uint8Array[] = [];
  try {
    for await (let rest of pieces) {
      while (rest.length > 0) {
        if (chunk === undefined) throw new CairnError('corrupt', `the file has ${at} bytes, and the server sent more`);
        const end = chunk.offset + chunk.digest.size;
        const piece = rest.subarray(0, end - at);
        rest = rest.subarray(piece.length);
        at += piece.length;
        hasher ??= engine.createHasher();
        hasher.update(piece);
        held.push(piece);
        if (at === end) {
          const { hash } = hasher.digest();
          hasher = undefined;
          if (!hashesEqual(hash, chunk.digest.hash)) {
            throw new CairnError(
              'corrupt',
              `bytes ${chunk.offset} to ${end - 1} of the file do not match their digest`,
            );
          }
          chunk = (await chunks.next()).value;
        } else if (at - releasedEnd <= limits.heldBackBytesMax) continue;
        releasedEnd = at;
        yield* held.splice(0);
      }
    }
    if (chunk !== undefined) throw new CairnError('corrupt', `the download ended early, after ${at} bytes`);
  } finally {
    hasher?.discard();
  }
}

async function fetchNode(hash: BlobHash, { call, signal }: CheckDeps): Promise<Uint8Array> {
  for (let attempt = 1; ; attempt++) {
    const { body } = await call({ method: 'GET', path: `/blobs/${hashHex(hash)}`, isIdempotent: true, signal }).catch(
      (cause: unknown) => {
        if (!(cause instanceof CairnError)) throw cause;
        if (cause.code !== 'not_found') {
          throw new CairnError(cause.code, `the file's manifest cannot be read (${proxyHint}): ${cause.message}`, {
            cause,
          });
        }
        const reason = 'was the file deleted, or does a proxy not pass /blobs on?';
        throw new CairnError('corrupt', `the file's manifest ${formatHash(hash)} is missing: ${reason}`, { cause });
      },
    );
    const pieces: Uint8Array[] = [];
    let length = 0;
    try {
      for await (const piece of piecesOf(body, signal)) {
        pieces.push(piece);
        length += piece.length;
        // Its hash will not match.
        if (length > limits.manifestNodeBytesMax) break;
      }
      return concatBytes(pieces);
    } catch (error) {
      if (errorCode(error) !== 'unavailable' || attempt === limits.fileStandstillsCountMax) throw error;
    }
  }
}

/** Invalid text gives no bytes, which match no manifest. */
function fromBase64(text: string): Uint8Array {
  try {
    return Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
  } catch {
    return new Uint8Array(0);
  }
}
