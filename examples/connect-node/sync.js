// Syncs files as blobs, and reads a range of the first, with a stock Connect client and the four calls of the core protocol.
// Start a server, and run `npm install && node sync.js FILE...` in this folder.

import { createReadStream } from 'node:fs';
import { Code, ConnectError, createClient } from '@connectrpc/connect';
import { createConnectTransport } from '@connectrpc/connect-node';
import { blake3 } from '@noble/hashes/blake3.js';
import { ContentAddressableStorage, Protocol, Transport } from 'cairn/proto';

const paths = process.argv.slice(2);
if (paths.length === 0) {
  console.error('usage: node sync.js FILE...');
  process.exit(2);
}

const baseUrl = process.env.CAIRN_SERVER ?? 'http://127.0.0.1:9000';
const connection = createConnectTransport({ baseUrl, httpVersion: '2' });
const storage = createClient(ContentAddressableStorage, connection);
const transport = createClient(Transport, connection);
const token = process.env.CAIRN_TOKEN;
const asAccount = { headers: token ? { authorization: `Bearer ${token}` } : {} };
const hex = (digest) => Buffer.from(digest.blake3).toString('hex');

// A digest is the BLAKE3 hash and the size of the content, so equal files are one blob.
const blobs = new Map();
for (const path of paths) {
  const hasher = blake3.create();
  const file = createReadStream(path);
  for await (const piece of file) hasher.update(piece);
  const digest = { blake3: hasher.digest(), sizeBytes: BigInt(file.bytesRead) };
  blobs.set(hex(digest), { path, digest });
}
const digests = [...blobs.values()].map(({ digest }) => digest);

// 1. NegotiateBlobs responds to each batch of digests with those that the server lacks.
async function* batches() {
  for (let i = 0; i < digests.length; i += 1000) yield { blobDigests: digests.slice(i, i + 1000) };
}
const missing = [];
for await (const response of storage.negotiateBlobs(batches(), asAccount)) missing.push(...response.missingBlobDigests);
console.log(`${missing.length} of ${digests.length} blobs missing`);

// 2. GetTransportDetails returns a token for the transfers of one connection, and their recommended concurrency. Its
// `serverAddr` is this same server unless the operator has set --advertise, so the example keeps its connection.
const details = await storage.getTransportDetails({ supportedProtocols: [Protocol.grpc] }, asAccount);
// A proxy spreads the calls over many connections, so they keep the account's token too.
const asTransfer = { headers: { ...asAccount.headers, 'x-cairn-transport-token': details.authToken } };

// 3. Upload takes the digest, and then the bytes. The server stores them only if they match.
async function* messages({ path, digest }) {
  yield { payload: { case: 'metadata', value: { digest } } };
  for await (const value of createReadStream(path)) yield { payload: { case: 'chunk', value } };
}
async function uploadMissing() {
  while (missing.length > 0) {
    try {
      await transport.upload(messages(blobs.get(hex(missing.pop()))), asTransfer);
    } catch (error) {
      // Another client may have stored the blob since the negotiation.
      if (ConnectError.from(error).code !== Code.AlreadyExists) throw error;
    }
  }
}
await Promise.all(Array.from({ length: details.recommendedConcurrency }, uploadMissing));

// 4. Download streams a blob, or a range that lies within it. A range without a length extends to the end.
const [first] = digests;
const metadata = { digest: first, range: { start: 0n, length: first.sizeBytes > 12n ? 12n : undefined } };
const pieces = [];
for await (const { data } of transport.download({ metadata }, asTransfer)) pieces.push(data);
console.log(`${paths[0]} starts with: ${Buffer.concat(pieces)}`);
