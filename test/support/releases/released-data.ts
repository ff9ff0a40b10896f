// What a release stores for `test/e2e/released.system.test.ts`, and what later versions must read
// back: blobs of every kind, a deletion, a tree, a file with versions, an unfinished upload,
// a key of the metadata. The contents are computed from names, so that archives stay small.

import { parseHash } from '../../../src/base/digest.js';
import type { CairnClient } from '../../../src/client/cairn-client.js';
import type { FileClient } from '../../../src/client/files/file-client.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { textKey } from '../../../src/meta/keys.js';
import type { TestTree } from '../content/upload-tree.js';
import { uploadTree } from '../content/upload-tree.js';

export interface Connected {
  readonly client: CairnClient;
  readonly files: FileClient;
}

/** Ids and digests assigned by the server that stored the data. */
export interface StoredNames {
  readonly tree: string;
  readonly report: string;
  readonly letter: string;
  readonly uploadId: string;
}

/** Deterministic bytes. All lines differ, so that chunk boundaries are content-defined. */
function lines(name: string, size: number): Buffer {
  const count = Math.ceil(size / (name.length + 8));
  return Buffer.from(
    Array.from({ length: count }, (_, i) => `${name} ${String(i).padStart(6, '0')}\n`).join(''),
  ).subarray(0, size);
}

const blobs = [0, 1, 4096, 65_536, 65_537, 200_000].map((size) => lines(`blob of ${size}`, size));
const deleted = lines('deleted', 5000);
const tree: TestTree = {
  'a.txt': 'hello\n',
  empty: { directory: true },
  run: { content: '#!/bin/sh\n', executable: true },
  'sub/deep/größe.bin': lines('size', 90_000),
  'sub/link': { link: '../a.txt' },
};
const versions = [1, 2, 3].map((number) => lines(`report ${number}`, number * 70_000));
const letterName = 'Menü ☕.txt';
const letter = Buffer.from('café');
const upload = lines('upload', 300_000);
const uploadedFirst = 123_456;
const greeting = textKey('greeting');

export async function storeAll({ client, files }: Connected): Promise<StoredNames> {
  for (const blob of [...blobs, deleted]) await client.put(blob);
  await client.delete([digestBlob(deleted).hash]);
  const root = await uploadTree(client, tree);
  let report = '';
  for (const version of versions) report = (await files.upload('report.bin', version)).file_id;
  const { file_id } = await files.upload(letterName, letter);
  const session = await files.createUploadSession('upload.bin', upload.length);
  await session.uploadChunk(upload.subarray(0, uploadedFirst));
  await (await client.metadata()).txn({ success: [{ kind: 'put', key: greeting, value: textKey('hello') }] });
  return { tree: root, report, letter: file_id, uploadId: session.uploadId };
}

/** Reads everything that was stored. Each entry of the result is true when that part reads back as it was stored. */
export async function readAll({ client, files }: Connected, names: StoredNames): Promise<Record<string, boolean>> {
  const found: Record<string, boolean> = {};
  const isBlob = async (bytes: Buffer) => {
    const read: Uint8Array[] = [];
    for await (const piece of client.get(digestBlob(bytes))) read.push(piece);
    return bytes.equals(Buffer.concat(read));
  };
  for (const blob of blobs) found[`blob of ${blob.length} bytes`] = await isBlob(blob);
  found['the deletion'] = (await client.stat([digestBlob(deleted).hash]))[0] === undefined;
  found['the tree'] = (await client.checkTree(parseHash(`blake3:${names.tree}`))).complete;
  for (const [at, version] of versions.entries()) {
    found[`version ${at + 1}`] = version.equals(await files.download(names.report, { version: at + 1 }));
  }
  found['a name beyond ASCII'] = (await files.find(letterName))?.file_id === names.letter;
  found['a file of few bytes'] = letter.equals(await files.download(names.letter));
  const session = (await files.listUploadSessions()).find(({ uploadId }) => uploadId === names.uploadId);
  found['the upload half-way'] = (session?.uploadedSize ?? 0) > 0;
  if (session !== undefined) {
    const { file_id } = await files.resume(session, [upload.subarray(session.uploadedSize)]);
    found['the upload, finished'] = upload.equals(await files.download(file_id));
  }
  found['a key of the metadata'] = Buffer.from('hello').equals(
    (await (await client.metadata()).get(greeting))?.value ?? Buffer.alloc(0),
  );
  // The same entries have the same digest in every version.
  found['the digest of the same tree'] = (await uploadTree(client, tree)) === names.tree;
  return found;
}
