// Uses the library on Bun or Deno, in a project that has the package. Prints what it could do.

import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import process from 'node:process';
import { pathToFileURL } from 'node:url';
import { connect, uploadToLink } from 'cairn';

const bytesOf = (seed) =>
  createHash('shake256', { outputLength: 5 << 20 })
    .update(process.cwd() + seed)
    .digest();
const client = connect(process.env.CAIRN_SERVER, { token: () => 'any' });
const files = await client.files();

const blob = bytesOf('blob');
assert(blob.equals(await client.bytes((await client.put(blob)).digest)));
console.log('blobs');

const content = bytesOf('file');
await files.upload('small', 'text');
assert.equal(`${await files.download('small')}`, 'text');
await files.upload('large', content);
await files.upload('large', content.fill(1, 0, 9));
await files.copy('large', 'copy');
assert(content.equals(await files.download('copy')));
await files.download('copy', { to: pathToFileURL('copy') });
assert(content.equals(readFileSync('copy')));
console.log('files');

const compressing = connect(process.env.CAIRN_SERVER, { compression: 'always' });
const text = Buffer.from(bytesOf('text').toString('hex'));
assert(text.equals(await compressing.bytes((await compressing.put(text)).digest)));
const compressingFiles = await compressing.files();
await compressingFiles.upload('text', text.reverse());
assert(text.equals(await compressingFiles.download('text')));
compressing.close();
console.log('compression');

const { url } = await (await client.access()).createLink({
  uploadFile: 'linked',
  bytesMax: blob.length,
  overwrite: true,
});
await uploadToLink(url, blob);
assert(blob.equals(await files.download('linked')));
console.log('links');

mkdirSync('from/folder', { recursive: true });
// A checkout makes a hole of the zeros.
const sparse = bytesOf('tree').fill(0, 100_000, 400_000);
writeFileSync('from/large', sparse);
for (const text of ['first', 'the second']) {
  for (let index = 0; index < 2500; index++) writeFileSync(`from/folder/é${index}`, text + index);
  await client.checkout((await client.sync('from')).tree, 'to', { delete: true });
  assert.equal(readFileSync('to/folder/é7', 'utf8'), `${text}7`);
}
assert(sparse.equals(readFileSync('to/large')));
console.log('directories');
client.close();

const { startServer } = await import('cairn/server');
console.log(
  await startServer().then(
    (server) => server.close().then(() => 'server'),
    ({ code }) => code,
  ),
);
