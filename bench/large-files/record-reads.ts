// Preloaded into a single-threaded server. Appends the inode, offset and length of each large read to a journal.

import fs from 'node:fs';

const journal = fs.openSync(process.env.READS_JOURNAL!, 'a');
const recordedBytesMin = 16 * 1024;

for (const method of ['read', 'readSync'] as const) {
  const original = fs[method];
  const recording = (...args: [fd: number, target: unknown, offset: number, length: number, position: number]) => {
    const [fd, , , length, position] = args;
    if (length >= recordedBytesMin && position >= 0)
      fs.writeSync(journal, `${fs.fstatSync(fd).ino} ${position} ${length}\n`);
    return Reflect.apply(original, fs, args);
  };
  Object.assign(fs, { [method]: Object.defineProperties(recording, Object.getOwnPropertyDescriptors(original)) });
}
