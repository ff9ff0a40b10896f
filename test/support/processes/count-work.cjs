// Preloaded into each thread of a server by counted-server.ts. Appends a line to a journal for each sync, each
// input of BLAKE3, each call to another node or to the main thread, each of the main thread's requests to a bucket,
// and each request to the Raft thread.

const fs = require('node:fs');
const http2 = require('node:http2');
const { isMainThread, MessagePort } = require('node:worker_threads');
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

/** The rows of the cluster itself change and are read all the time. */
function raftLine({ service, method, args } = {}) {
  if (method === 'changedKeys') return 'round';
  if (service !== 'kv' || !['get', 'range', 'count', 'txn'].includes(method) || args[1]?.stale) return '';
  const first = args[0].success?.[0] ?? args[0];
  const key = first.key ?? first.start ?? first.range?.start ?? first;
  if (!(key instanceof Uint8Array) || !/^(file|upload|retain\/epoch|auth|namespace)/.test(Buffer.from(key))) return '';
  return method === 'txn' ? 'commit' : 'round\nrow';
}

for (const sync of ['fsync', 'fdatasync']) record(fs, sync, (fd) => `sync ${fs.readlinkSync(`/proc/self/fd/${fd}`)}`);
const { connect } = http2;
http2.connect = (...args) => {
  const session = connect(...args);
  // A worker's connection to its main thread is not one between nodes.
  const kind = `${args[0]}`.includes('127.0.0.1') ? 'call' : 'forward';
  record(session, 'request', (headers) => `${kind} ${headers[':path']}`);
  return session;
};
require('node:diagnostics_channel').subscribe('http.client.request.start', ({ request }) => {
  const isForBucket = request.hasHeader('x-amz-date');
  if (isMainThread && isForBucket) fs.writeSync(journal, `bucket ${request.getHeader('content-length') ?? 0}\n`);
  if (!isMainThread && !isForBucket) fs.writeSync(journal, `forward ${request.path}\n`);
});
/** The calls among the messages of a channel. Other ports post anything. */
const callsIn = (messages) =>
  [messages]
    .flat()
    .filter((message) => message?.[0] === 'call')
    .map(([, id, service, method, args]) => ({ id, service, method, args }));
if (isMainThread) {
  record(MessagePort.prototype, 'postMessage', (messages) => callsIn(messages).map(raftLine).join('\n'));
} else {
  // The main thread pings each worker every second, whatever the calls are.
  const pings = new Set();
  const { on } = MessagePort.prototype;
  MessagePort.prototype.on = function (event, listener) {
    if (event === 'message') {
      on.call(this, event, (messages) => {
        for (const { method, id } of callsIn(messages)) if (method === 'ping') pings.add(id);
      });
    }
    return on.call(this, event, listener);
  };
  const isWork = (message) => message[0] !== 'result' || !pings.delete(message[1]);
  record(MessagePort.prototype, 'postMessage', (messages) =>
    Array.isArray(messages) && messages.some(isWork) ? 'message' : '',
  );
}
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
