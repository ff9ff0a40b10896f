// Reads `up PATH` or `down ID` lines from stdin, and prints the file id or the byte count for each. `up` uses a
// new name, and `replace PATH` an existing one.

import { randomUUID } from 'node:crypto';
import { createInterface } from 'node:readline';
import { FileClient } from '../../src/client/files/file-client.js';

const files = new FileClient({ addresses: process.argv.slice(2), token: process.env.CAIRN_TOKEN });
console.log('ready');
for await (const line of createInterface({ input: process.stdin })) {
  const [verb, what] = line.split(' ') as [string, string];
  if (verb !== 'down') {
    const { file_id } = await files.uploadFile(verb === 'up' ? randomUUID() : 'file', what);
    console.log(file_id);
  } else {
    let bytes = 0;
    for await (const piece of files.downloadAll(await files.info(what))) bytes += piece.length;
    console.log(bytes);
  }
}
files.close();
