// Hashing throughput for a large file: b3sum, our hasher, `cairn put` of a file that the server has (a hash and a
// lookup), and `cairn put` of a new file (also a durable write).

import { execFile } from 'node:child_process';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { createHasher, hashEngine } from '../../src/lib/blake3/hasher.js';
import { makeBigBlob, writeDurably } from '../big-blob.js';
import type { Scenario, Subject } from '../harness.js';
import { cairn, closeAll } from '../processes.js';
import { findProgram, missingPrograms } from '../programs.js';
import { openCairn } from '../servers.js';

const run = promisify(execFile);
const readBytes = 1024 * 1024;

export async function hashing(directory: string, mebibytes: number): Promise<Scenario> {
  const server = await openCairn(join(directory, 'cairn'));
  const file = join(directory, 'file');
  await writeDurably(file, makeBigBlob(mebibytes).pieces);
  const put = async (path: string) => {
    await run(process.execPath, [cairn, 'put', path, '--server', server.url]);
  };
  await put(file);
  const subject = (name: string, work: () => Promise<unknown>): Subject => ({
    name,
    async run() {
      await work();
      return mebibytes;
    },
  });
  const b3sum = findProgram('b3sum');
  const newFile = join(directory, 'new');
  return {
    title: `Hash: one file of ${mebibytes.toLocaleString('en-US')} MiB`,
    about: `From the page cache. b3sum memory-maps the file and starts a new process for each run, as \`cairn put\` does; our hasher (${hashEngine.name}) reads it with positioned reads in a warm process. \`cairn put\` of a new file returns once it is synced. Its CPU time includes the server's.`,
    unit: 'MiB',
    baselineCount: 1,
    missing: missingPrograms(['b3sum']),
    subjects: [
      ...(b3sum === undefined
        ? []
        : [
            subject('b3sum, one thread', () => run(b3sum, ['--num-threads', '1', file])),
            subject('b3sum, all cores', () => run(b3sum, [file])),
          ]),
      subject('our hasher, one thread', () => hashFile(file)),
      { ...subject('cairn put, the server has it', () => put(file)), server: [process, server] },
      {
        ...subject('cairn put, the server lacks it', () => put(newFile)),
        server: [process, server],
        prepare: () => writeDurably(newFile, makeBigBlob(mebibytes).pieces),
      },
    ],
    close: () => closeAll([server]),
  };
}

async function hashFile(path: string): Promise<void> {
  const file = await open(path);
  const hasher = createHasher();
  const buffer = Buffer.allocUnsafe(readBytes);
  for (;;) {
    const { bytesRead } = await file.read(buffer, 0, readBytes);
    if (bytesRead === 0) break;
    hasher.update(buffer.subarray(0, bytesRead));
  }
  hasher.digest();
  await file.close();
}
