// With a stock Connect client: syncs picked files as blobs by the four core calls, and lists and reads named files.

import { Code, ConnectError, type Transport as Connection, createClient, type Interceptor } from '@connectrpc/connect';
import { createConnectTransport } from '@connectrpc/connect-web';
import { blake3 } from '@noble/hashes/blake3.js';
import { bytesToHex } from '@noble/hashes/utils.js';
import { ContentAddressableStorage, FileService, Protocol, Transport } from 'cairn/proto';

const chunkBytes = 1 << 20;

async function sync(connection: Connection, picked: File[]): Promise<string> {
  if (picked.length === 0) return 'pick some files';
  const storage = createClient(ContentAddressableStorage, connection);
  const transport = createClient(Transport, connection);

  // A digest is the BLAKE3 hash and the size of the content, so equal files are one blob.
  const blobs = new Map<string, { file: File; digest: { blake3: Uint8Array; sizeBytes: bigint } }>();
  for (const file of picked) {
    const hasher = blake3.create();
    for await (const chunk of chunksOf(file)) hasher.update(chunk);
    const digest = { blake3: hasher.digest(), sizeBytes: BigInt(file.size) };
    blobs.set(bytesToHex(digest.blake3), { file, digest });
  }
  const digests = [...blobs.values()].map(({ digest }) => digest);

  // 1. NegotiateBlobs responds to each batch of digests with those that the server lacks. It and Upload use WebSocket.
  async function* batches() {
    for (let i = 0; i < digests.length; i += 1000) yield { blobDigests: digests.slice(i, i + 1000) };
  }
  const missing = [];
  for await (const response of storage.negotiateBlobs(batches())) missing.push(...response.missingBlobDigests);

  // 2. GetTransportDetails returns a token for one connection, and each WebSocket is a connection of its own.
  async function asTransfer() {
    const { authToken } = await storage.getTransportDetails({ supportedProtocols: [Protocol.grpc] });
    return { headers: { 'x-cairn-transport-token': authToken } };
  }

  // 3. Upload takes the digest, and then the bytes. connect-web queues them all, so send very large files by UploadPart.
  async function* messages(hash: Uint8Array) {
    const { file, digest } = blobs.get(bytesToHex(hash))!;
    yield { payload: { case: 'metadata' as const, value: { digest } } };
    for await (const value of chunksOf(file)) yield { payload: { case: 'chunk' as const, value } };
  }
  for (const digest of missing) {
    await transport.upload(messages(digest.blake3), await asTransfer()).catch((error) => {
      // Another client may have stored the blob since the negotiation.
      if (ConnectError.from(error).code !== Code.AlreadyExists) throw error;
    });
  }

  // 4. Download streams a blob, or a range that lies within it.
  const metadata = { digest: digests[0], range: { length: BigInt(Math.min(12, picked[0].size)) } };
  const start = await textOf(transport.download({ metadata }, await asTransfer()));
  return `${missing.length} of ${digests.length} blobs missing\n${picked[0].name} starts with: ${start}`;
}

/** Lists a folder, or reads the start of a file. `cairn file put FILE` stores one. */
async function open(connection: Connection, name: string): Promise<string> {
  const files = createClient(FileService, connection);
  if (name !== '' && !name.endsWith('/')) return textOf(files.readFile({ name, length: 1000n }));
  const lines: string[] = [];
  let pageToken = '';
  do {
    const page = await files.listFolder({ folder: name, pageToken });
    lines.push(...page.folders, ...page.files.map((file) => `${file.name}: ${file.size} bytes`));
    pageToken = page.nextPageToken;
  } while (pageToken !== '');
  return lines.join('\n') || 'no files';
}

async function* chunksOf(file: File): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < file.size; at += chunkBytes)
    yield new Uint8Array(await file.slice(at, at + chunkBytes).arrayBuffer());
}

async function textOf(responses: AsyncIterable<{ data: Uint8Array }>): Promise<string> {
  const decoder = new TextDecoder();
  let text = '';
  for await (const { data } of responses) text += decoder.decode(data, { stream: true });
  return text;
}

const form = document.querySelector('form')!;
const output = document.querySelector('pre')!;
const withToken: Interceptor = (next) => (call) => {
  if (form.token.value) call.header.set('authorization', `Bearer ${form.token.value}`);
  return next(call);
};
form.addEventListener('submit', async (event) => {
  event.preventDefault();
  output.textContent = '';
  const connection = createConnectTransport({
    baseUrl: form.server.value,
    useBinaryFormat: true,
    interceptors: [withToken],
  });
  const result =
    event.submitter === form.sync ? sync(connection, [...form.picked.files]) : open(connection, form.path.value);
  output.textContent = await result.catch(String);
});
