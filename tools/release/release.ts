// `npm run release`: packs the built checkout into one archive for this platform, and prints its path.

import { join } from 'node:path';
import { Command } from 'commander';
import { manifestOf, project } from '../project.js';
import { writeArchive } from './archive.js';
import { findRuntime } from './node-runtime.js';

const command = new Command('npm run release --')
  .option('--node <path>', 'the Node binary to include', process.execPath)
  .option('--output <directory>', 'where to write the archive and its checksum', join(project, 'dist-release'))
  .parse();
const { node, output } = command.opts<{ node: string; output: string }>();

try {
  const runtime = findRuntime(node, manifestOf(project).engines.node.replace('>=', ''));
  process.stderr.write(`packing Cairn with Node ${runtime.version}\n`);
  process.stdout.write(`${await writeArchive(output, runtime)}\n`);
} catch (error) {
  command.error(`cairn: ${error instanceof Error ? error.message : String(error)}`);
}
