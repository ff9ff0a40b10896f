// Chunk claims: the GC roots that keep the chunks of chunked blobs (docs/reference/formats.md). A claim names a blob, its
// manifest and the writer that relies on them. The blob's record, not the claim, says how the blob is stored, so lost
// claims can be written again from the records.

import { type BlobHash, formatHash, hashHex, parseHash } from '../base/digest.js';
import type { Manifest } from '../format/chunk/manifest-builder.js';
import { decodeJsonRow, encodeJsonRow } from '../meta/json-row.js';
import { keyText, textKey } from '../meta/keys.js';
import type { KeyValue, KvStore, Operation } from '../meta/kv.js';
import { manifestsReferrer } from '../names/file/file-roots.js';
import type { RootDeps } from '../store/gc/data-kind.js';
import type { RootKind } from '../store/gc/root.js';
import { type RootRowsOptions, rootRows } from '../store/gc/root-rows.js';

export const claimsPrefix = 'retain/chunks/';

export interface Claim {
  readonly blob: BlobHash;
  readonly manifest: Manifest;
  readonly writer: string;
}

export interface StoredClaim extends Claim {
  readonly row: KeyValue;
}

export function putClaim({ blob, manifest, writer }: Claim): Operation {
  const key = textKey(`${claimsPrefix}${hashHex(blob)}/${hashHex(manifest.root)}/${writer}`);
  return { kind: 'put', key, value: encodeJsonRow({ bytes: manifest.bytes, chunks: manifest.chunkCount }) };
}

export function decodeClaim(row: KeyValue): StoredClaim {
  const [blob, root, writer] = keyText(row.key).slice(claimsPrefix.length).split('/') as [string, string, string];
  const { bytes, chunks } = decodeJsonRow(row.value) as { readonly bytes: number; readonly chunks: number };
  return { blob: parseHash(blob), manifest: { root: parseHash(root), bytes, chunkCount: chunks }, writer, row };
}

/** Yields all claims, those of one blob next to each other. */
export async function* allClaims(kv: Pick<KvStore, 'range'>, options?: RootRowsOptions): AsyncGenerator<StoredClaim> {
  for await (const rows of rootRows(kv, claimsPrefix, options)) yield* rows.map(decodeClaim);
}

export async function claimsOf(kv: Pick<KvStore, 'range'>, blob: BlobHash): Promise<StoredClaim[]> {
  const claims: StoredClaim[] = [];
  for await (const rows of rootRows(kv, `${claimsPrefix}${hashHex(blob)}/`)) claims.push(...rows.map(decodeClaim));
  return claims;
}

export function claimRoots({ store }: RootDeps): RootKind {
  return {
    prefix: claimsPrefix,
    // The claims of one blob are in one group, so its manifest is read only once.
    groupOf: (key) => key.slice(0, claimsPrefix.length + 4),
    root(row) {
      const { blob, manifest } = decodeClaim(row);
      return {
        mark: manifestsReferrer(store, [manifest.root]).mark,
        label: async () => ({ kind: 'chunked_blob', name: formatHash(blob) }),
      };
    },
  };
}
