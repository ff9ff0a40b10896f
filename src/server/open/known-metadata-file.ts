// The file `metadata-known` in a data directory: the id and revision of the metadata that references this store's
// collectable blobs. `MetadataRollbackGuard` uses it to detect a rollback.

import { join } from 'node:path';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { crc32Text } from '../../base/node/crc32.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import { replaceFile } from '../../lib/log/replace-file.js';
import type { KnownMetadataStorage } from '../../store/gc/known-metadata.js';

export function knownMetadataFile(directory: string): KnownMetadataStorage {
  const path = join(directory, 'metadata-known');
  return {
    async read() {
      const file = await nodeFileSystem.open(path, 'read');
      if (file === undefined) return undefined;
      try {
        const bytes = new Uint8Array(limits.storeFileBytesMax);
        const text = Buffer.from(bytes.buffer, 0, await file.read(bytes, 0)).toString();
        const [, lines, id, revision, checksum] =
          /^(metadata (\S+)\nrevision (\d{1,16})\n)crc ([0-9a-f]{8})\n$/.exec(text) ?? [];
        if (lines === undefined || id === undefined || checksum !== checksumOf(lines)) {
          throw new CairnError('corrupt', `${path} is damaged`);
        }
        return { id, revision: Number(revision) };
      } finally {
        await file.close();
      }
    },
    write({ id, revision }) {
      const lines = `metadata ${id}\nrevision ${revision}\n`;
      return replaceFile(nodeFileSystem, path, Buffer.from(`${lines}crc ${checksumOf(lines)}\n`));
    },
  };
}

function checksumOf(lines: string): string {
  return crc32Text(Buffer.from(lines));
}
