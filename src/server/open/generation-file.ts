// The file `generation` in a data directory: see `store/replicated/placement/store-generation.ts`.

import { join } from 'node:path';
import { crc32Text } from '../../base/node/crc32.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import { replaceFile } from '../../lib/log/replace-file.js';
import { readSmallFile } from '../../meta/raft/small-file.js';
import type { GenerationFile } from '../../store/replicated/placement/store-generation.js';

const format =
  /^(cluster (\S+)\ngeneration (\d{1,15})\nclean (true|false)\nreplica (true|false)\n)crc ([0-9a-f]{8})\n$/;

export function generationFile(directory: string): GenerationFile {
  const path = join(directory, 'generation');
  return {
    async read() {
      const text = (await readSmallFile(nodeFileSystem, path))?.toString() ?? '';
      const [, lines, clusterId, generation, clean, replica, checksum] = format.exec(text) ?? [];
      if (lines === undefined || clusterId === undefined || checksum !== crc32Text(Buffer.from(lines)))
        return undefined;
      return { clusterId, generation: Number(generation), isClean: clean === 'true', isReplica: replica === 'true' };
    },
    write({ clusterId, generation, isClean, isReplica }) {
      const lines = `cluster ${clusterId}\ngeneration ${generation}\nclean ${isClean}\nreplica ${isReplica}\n`;
      return replaceFile(nodeFileSystem, path, Buffer.from(`${lines}crc ${crc32Text(Buffer.from(lines))}\n`));
    },
  };
}
