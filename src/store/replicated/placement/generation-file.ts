// The file `generation` in a data directory: see `store-generation.ts`.

import { join } from 'node:path';
import { nodeFileSystem } from '../../../lib/log/node-file-system.js';
import { replaceFile } from '../../../lib/log/replace-file.js';
import { checkedLines, readSmallFile } from '../../../lib/log/small-file.js';
import type { GenerationFile } from './store-generation.js';

const format = /^cluster (\S+)\ngeneration (\d{1,15})\nclean (true|false)\nreplica (true|false)\n$/;

export function generationFile(directory: string): GenerationFile {
  const path = join(directory, 'generation');
  return {
    async read() {
      const bytes = await readSmallFile(nodeFileSystem, path);
      const lines = bytes && checkedLines.decode(bytes);
      const [, clusterId, generation, clean, replica] = format.exec(lines ?? '') ?? [];
      if (clusterId === undefined) return undefined;
      return { clusterId, generation: Number(generation), isClean: clean === 'true', isReplica: replica === 'true' };
    },
    write({ clusterId, generation, isClean, isReplica }) {
      const lines = `cluster ${clusterId}\ngeneration ${generation}\nclean ${isClean}\nreplica ${isReplica}\n`;
      return replaceFile(nodeFileSystem, path, Buffer.from(checkedLines.encode(lines)));
    },
  };
}
