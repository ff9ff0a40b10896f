// Preloaded into each thread of a server by counted-server.ts. Appends a line to a journal for each sync, and for each
// input of BLAKE3.

const fs = require('node:fs');
const blake = require('@napi-rs/blake-hash');
const { Level } = require('level');

const journal = fs.openSync(process.env.CAIRN_WORK_JOURNAL, 'a');

function record(object, method, lineOf) {
  const original = object[method];
  object[method] = function (...args) {
    fs.writeSync(journal, `${lineOf(...args)}\n`);
    return original.apply(this, args);
  };
}

for (const sync of ['fsync', 'fdatasync']) record(fs, sync, (fd) => `sync ${fs.readlinkSync(`/proc/self/fd/${fd}`)}`);
require('node:module').syncBuiltinESMExports();
record(blake, 'blake3UrlSafeBase64', (bytes) => `hash ${bytes.length}`);
record(blake.Blake3Hasher.prototype, 'update', (bytes) => `hash ${bytes.length}`);

// LevelDB syncs once for each batch. Only the batches with rows of files or uploads are counted.
const { batch } = Level.prototype;
Level.prototype.batch = function () {
  const rows = batch.call(this);
  const { put } = rows;
  let line = '';
  rows.put = (key, value) => {
    if (/(file|upload)\//.test(Buffer.from(key).toString())) line = 'sync metadata';
    return put.call(rows, key, value);
  };
  record(rows, 'write', () => line);
  return rows;
};
