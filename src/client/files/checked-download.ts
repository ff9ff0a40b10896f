// Verifies a whole-file download against its manifest, chunk by chunk. The ETag is the manifest hash and manifest nodes
// are immutable, so a concurrently stored version cannot be mixed in. The server inlines a small manifest on request;
// otherwise each node (512 chunks) costs one request. Memory use is one node per level plus one chunk.

import { concatBytes } from '../../base/bytes.js';
import { type BlobHash, formatHash, hashesEqual, hashHex, parseHash, toDigest } from '../../base/digest.js';
import { CairnError, errorCode, lostContent, withMessage } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import type { BlobHandle } from '../../base/store/blob-store.js';
import { mib } from '../../base/units.js';
import { decodeManifestNode } from '../../format/chunk/manifest-node.js';
import { ManifestReader, type PlacedChunk } from '../../format/chunk/manifest-reader.js';
import type { HashEngine, Hasher } from '../../lib/blake3/hash-engine.js';
import type { HttpCall } from './http-call.js';
import { piecesOf } from './read-body.js';

/** Downloaded bytes withheld from the caller until their chunk is verified. Default chunks are at most 2 MiB. */
const unverifiedChunkBytesMax = 4 * mib;

export interface NamedManifest {
  readonly root: BlobHash;
  /** The root node in base64, if the response had it. */
  readonly inline?: string | undefined;
}

export interface CheckDeps {
  readonly engine: HashEngine;
  readonly signal: AbortSignal | undefined;
  /** Sends a request. It must not queue behind the download's connection. */
  call(call: HttpCall): Promise<{ readonly body: AsyncIterable<Uint8Array> }>;
}

export interface FileCheck {
  readonly content: { readonly size: number; readonly manifest: string };
  check(pieces: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array>;
}

type Header = (name: string) => string | null | undefined;

const proxyHint = 'any proxy must forward /blobs';

/** Asks the server to inline a small manifest in the response. */
export const wantsManifest = { 'cairn-want-manifest': '1' } as const;

/** Extracts the manifest from a download's headers. Proxies may weaken, extend or drop the ETag. */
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
  return new CairnError('corrupt', `the response is ${contentType}, not stored content: does a proxy require a login?`);
}

/**
 * Reads the manifest root and returns a transform that yields only verified bytes, and throws `corrupt` at the first
 * mismatching chunk. For a chunk above `unverifiedChunkBytesMax`, only the tail is withheld until the check.
 */
export async function openFileCheck(manifest: NamedManifest | undefined, deps: CheckDeps): Promise<FileCheck> {
  if (manifest === undefined) {
    throw new CairnError('corrupt', 'the download cannot be verified: does a proxy remove its ETag header?');
  }
  const { root, inline } = manifest;
  const checkedNode = (hash: BlobHash, node: Uint8Array): Uint8Array => {
    if (hashesEqual(deps.engine.hash(node), hash)) return node;
    throw new CairnError(
      'corrupt',
      `the data from the server does not match the file's manifest ${formatHash(hash)}; ${proxyHint}`,
    );
  };
  const rootNode = checkedNode(root, inline === undefined ? await fetchNode(root, deps) : fromBase64(inline));
  const open = async (hash: BlobHash): Promise<BlobHandle> => {
    const node = hashesEqual(hash, root) ? rootNode : checkedNode(hash, await fetchNode(hash, deps));
    return { digest: toDigest(hash, node.length), localPath: undefined, read: async () => node, close: async () => {} };
  };
  const { bytes, chunkCount } = decodeManifestNode(rootNode);
  return {
    content: { size: bytes, manifest: formatHash(root) },
    check: (pieces) =>
      checked(pieces, new ManifestReader({ open }, { root, bytes, chunkCount }).chunksFrom(0), deps.engine),
  };
}

/** Yields only bytes that match the chunks. */
export async function* checked(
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
        } else if (at - releasedEnd <= unverifiedChunkBytesMax) continue;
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
          throw withMessage(cause, `the file's manifest cannot be read (${proxyHint}): ${cause.message}`);
        }
        const reason = 'was the file deleted, or does a proxy not forward /blobs?';
        throw lostContent(`the file's manifest ${formatHash(hash)} is missing: ${reason}`, { cause });
      },
    );
    const pieces: Uint8Array[] = [];
    let length = 0;
    try {
      for await (const piece of piecesOf(body, signal)) {
        pieces.push(piece);
        length += piece.length;
        // Too long for a node. The caller's hash check will reject it.
        if (length > protocolLimits.manifestNodeBytesMax) break;
      }
      return concatBytes(pieces);
    } catch (error) {
      if (errorCode(error) !== 'unavailable' || attempt === clientLimits.fileStalledAttemptsCountMax) throw error;
    }
  }
}

/** Returns no bytes for invalid input, which then fails the hash check. */
function fromBase64(text: string): Uint8Array {
  try {
    return Uint8Array.fromBase64(text);
  } catch {
    return new Uint8Array(0);
  }
}
