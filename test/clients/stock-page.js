// A page with stock connect-web and the browser library. Tests call the functions on `window.tour`.

import { Code, createClient } from '@connectrpc/connect';
import { createConnectTransport, createGrpcWebTransport } from '@connectrpc/connect-web';
import { blake3 } from '@noble/hashes/blake3.js';
import { connect, storeFiles } from 'cairn';
import { BlobService, ContentAddressableStorage, Protocol, Transport } from 'cairn/proto';

const mib = 1 << 20;

function newBlob(bytes) {
  const data = new TextEncoder().encode('Hello, Cairn!'.padEnd(bytes, crypto.randomUUID()));
  return { data, digest: { blake3: blake3(data), sizeBytes: BigInt(bytes) } };
}

async function readRange(connection, digest, signed) {
  const metadata = { digest, range: { start: 7n, length: 5n } };
  let text = '';
  for await (const { data } of createClient(Transport, connection).download({ metadata }, signed))
    text += new TextDecoder().decode(data);
  return text;
}

window.tour = {
  async coreCalls({ baseUrl, token }, useBinaryFormat) {
    const signed = { headers: { authorization: `Bearer ${token}` } };
    const connection = createConnectTransport({ baseUrl, useBinaryFormat });
    const storage = createClient(ContentAddressableStorage, connection);
    const { data, digest } = newBlob((useBinaryFormat ? 20 : 2) * mib);
    async function* digests() {
      yield { blobDigests: [digest] };
    }
    async function* chunks() {
      yield { payload: { case: 'metadata', value: { digest } } };
      for (let at = 0; at < data.length; at += mib)
        yield { payload: { case: 'chunk', value: data.subarray(at, at + mib) } };
    }
    const { authToken } = await storage.getTransportDetails({ supportedProtocols: [Protocol.grpc] }, signed);
    const steps = [];
    for (const options of [{}, { headers: { 'x-cairn-transport-token': authToken, ...signed.headers } }, signed]) {
      for await (const reply of storage.negotiateBlobs(digests(), signed))
        if (reply.missingBlobDigests.length > 0) steps.push('missing');
      const uploading = createClient(Transport, connection).upload(chunks(), options);
      steps.push(
        await uploading.then(
          () => 'stored',
          ({ code }) => Code[code],
        ),
      );
    }
    return [...steps, await readRange(connection, digest, signed)];
  },

  async unaryCalls({ baseUrl, token }, protocol) {
    const signed = { headers: { authorization: `Bearer ${token}` } };
    const connection = (protocol === 'grpc-web' ? createGrpcWebTransport : createConnectTransport)({ baseUrl });
    const blobs = createClient(BlobService, connection);
    const blob = newBlob(2 * mib);
    const refusal = await blobs.findMissing({ digests: [blob.digest] }).catch(({ code }) => Code[code]);
    await blobs.batchWrite({ items: [blob] }, signed);
    return [refusal, await readRange(connection, blob.digest, signed)];
  },

  /** Stores the picked file in each way, and returns the lengths of what it reads back. */
  async library({ baseUrl, token }) {
    const client = connect(baseUrl, { token });
    const files = await client.files();
    const [file] = document.querySelector('input').files;
    const lengths = [];
    for (const content of [() => file.stream(), () => file]) {
      lengths.push((await client.bytes((await client.put(content())).digest)).length);
      lengths.push((await files.download((await files.upload(file.name, content())).file_id)).length);
    }
    return lengths;
  },

  /** Lets the test save the picked file again at the upload's first progress. Returns the error code. */
  async interruptedUpload({ baseUrl, token }) {
    const files = await connect(baseUrl, { token }).files();
    const [file] = document.querySelector('input').files;
    const request = new XMLHttpRequest();
    request.open('GET', '/interrupt', false);
    const onProgress = () => request.readyState === request.OPENED && request.send();
    return files.upload(file.name, file, { onProgress }).catch(({ code }) => code);
  },

  /** Returns the error codes of the ways to store the picked file. */
  async refusals({ baseUrl, token }) {
    const blobs = connect(baseUrl, { token });
    const files = await blobs.files();
    const [content] = document.querySelector('input').files;
    const { name } = content;
    const attempts = [
      blobs.put(content),
      files.upload(name, content),
      storeFiles({ blobs, files }, [{ name, content }]),
    ];
    return (await Promise.allSettled(attempts)).map(({ reason }) => reason?.code);
  },
};

document.body.append(Object.assign(document.createElement('input'), { type: 'file' }));
