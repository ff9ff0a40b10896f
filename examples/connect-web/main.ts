// Stores a file of up to 16 MiB unless the server has it, and reads a range of it, with a stock Connect client.

import { ConnectError, createClient } from '@connectrpc/connect';
import { createConnectTransport } from '@connectrpc/connect-web';
import { blake3 } from '@noble/hashes/blake3.js';
import { BlobService, Transport } from 'cairn/proto';

async function storeAndRead(baseUrl: string, token: string, file: File): Promise<string> {
  const connection = createConnectTransport({ baseUrl, useBinaryFormat: true });
  const blobs = createClient(BlobService, connection);
  const transport = createClient(Transport, connection);
  const options = token ? { headers: { authorization: `Bearer ${token}` } } : {};

  const data = new Uint8Array(await file.arrayBuffer());
  const digest = { blake3: blake3(data), sizeBytes: BigInt(data.length) };

  // A browser cannot stream a request, so it negotiates and uploads with unary calls.
  const { missing } = await blobs.findMissing({ digests: [digest] }, options);
  if (missing.length > 0) {
    const { items } = await blobs.batchWrite({ items: [{ digest, data }] }, options);
    for (const { status } of items) if (status?.code) throw new ConnectError(status.message, status.code);
  }

  const bytes: number[] = [];
  const range = { start: 7n, length: 5n };
  for await (const piece of transport.download({ metadata: { digest, range } }, options)) bytes.push(...piece.data);
  const text = new TextDecoder().decode(Uint8Array.from(bytes));
  return `${missing.length > 0 ? 'uploaded' : 'already stored'}\nbytes 7 to 11: ${text}\n`;
}

const form = document.querySelector('form')!;
form.addEventListener('submit', async (event) => {
  event.preventDefault();
  const result = storeAndRead(form.server.value, form.token.value, form.file.files[0]);
  document.querySelector('pre')!.textContent = await result.catch(String);
});
