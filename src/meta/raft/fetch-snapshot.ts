// Downloads a snapshot from the node that offered it. Its hash is verified here, and again when it is loaded.

import { hashesEqual } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { FileSystem } from '../../lib/log/file-system.js';
import type { PeerClient } from './peer-calls.js';
import { createSnapshotFile, type SnapshotFile } from './snapshot-file.js';

/** The file is durable when it resolves. Throws `corrupt` if the bytes are not the announced ones. */
export async function fetchSnapshot(
  client: Pick<PeerClient, 'fetchSnapshot'>,
  { index, ...caller }: { readonly groupId: string; readonly from: bigint; readonly index: number },
  { fs, path }: { readonly fs: FileSystem; readonly path: string },
  signal: AbortSignal,
): Promise<SnapshotFile> {
  let announced: { readonly hash: Uint8Array; readonly bytes: number } | undefined;
  const fetched = await createSnapshotFile(fs, path, async (append) => {
    let bytes = 0;
    for await (const part of client.fetchSnapshot({ ...caller, index: BigInt(index) }, { signal })) {
      announced ??= { hash: Uint8Array.from(part.hash), bytes: Number(part.bytes) };
      await append([part.data]);
      bytes += part.data.length;
      if (bytes > announced.bytes) break;
    }
  });
  if (fetched.bytes === announced?.bytes && hashesEqual(fetched.hash, announced.hash)) return fetched;
  await fs.remove(path);
  throw new CairnError('corrupt', `the snapshot at index ${index} does not match its announced size or hash`);
}
