// The metadata rows of numbered files (docs/reference/formats.md, "Numbered files in the metadata"). The file's row
// holds its newest version. Each version also has its own row, and these sort newest first.

import { formatHash, parseHash } from '../../base/digest.js';
import { decodeJsonRow, encodeJsonRow } from '../../meta/json-row.js';
import { textKey } from '../../meta/keys.js';
import type { BlockTree } from './block-tree.js';

export interface BlockVersion {
  /** The file's number, below 2⁶⁴. */
  readonly ino: bigint;
  /** Counted from 1. */
  readonly version: number;
  /** Milliseconds since the Unix epoch; see `nextVersionTime`. */
  readonly storedAt: number;
  /** The index that the next appended block gets. */
  readonly end: number;
  readonly tree: BlockTree;
}

const hex16 = (value: bigint) => value.toString(16).padStart(16, '0');

export const blockKeys = {
  files: () => textKey('block/file/'),
  file: (ino: bigint) => textKey(`block/file/${hex16(ino)}`),
  allVersions: () => textKey('block/version/'),
  versions: (ino: bigint) => textKey(`block/version/${hex16(ino)}/`),
  version: (ino: bigint, version: number) =>
    textKey(`block/version/${hex16(ino)}/${hex16(BigInt(Number.MAX_SAFE_INTEGER - version))}`),
};

interface VersionJson {
  readonly ino: string;
  readonly version: number;
  readonly stored: number;
  readonly end: number;
  readonly root: string;
  readonly level: number;
  readonly blocks: number;
  readonly bytes: number;
}

export function encodeBlockVersion({ ino, version, storedAt, end, tree }: BlockVersion): Uint8Array {
  return encodeJsonRow({
    ino: `${ino}`,
    version,
    stored: storedAt,
    end,
    root: formatHash(tree.blob),
    level: tree.level,
    blocks: tree.blockCount,
    bytes: tree.bytes,
  } satisfies VersionJson);
}

export function decodeBlockVersion(value: Uint8Array): BlockVersion {
  const { ino, version, stored, end, root, level, blocks, bytes } = decodeJsonRow(value) as VersionJson;
  const tree = { blob: parseHash(root), level, blockCount: blocks, bytes };
  return { ino: BigInt(ino), version, storedAt: stored, end, tree };
}
