// Verifies a ledger's contents, through a server and on the nodes' disks.

import { readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { parseHash } from '../../../src/base/digest.js';
import { connect } from '../../../src/client/connect.js';
import { FileClient } from '../../../src/client/files/file-client.js';
import { runCairn } from '../processes/cairn-process.js';
import { openStoreIn } from '../stores/local-store.js';
import { type Ledger, sha256Of } from './cluster-load.js';

/** Lists the ledger entries that the server does not return intact. Only the last tree is checked. */
export async function findMissing(url: string, ledger: Ledger, directory: string): Promise<string[]> {
  const missing: string[] = [];
  const look = async (what: string, sha256: string, read: () => Promise<Uint8Array>) => {
    const found = await read().then(sha256Of, String);
    if (found !== sha256) missing.push(`${what} at ${url}: ${found}`);
  };
  const client = connect(url);
  for (const [name, { digest, sha256 }] of ledger.blobs) {
    await look(`blob ${name}`, sha256, async () => {
      const pieces: Uint8Array[] = [];
      for await (const piece of client.get(digest)) pieces.push(piece);
      return Buffer.concat(pieces);
    });
  }
  client.close();
  const fileClient = new FileClient({ addresses: [url] });
  for (const [id, { sha256 }] of ledger.files) await look(`file ${id}`, sha256, () => fileClient.download(id));
  fileClient.close();
  const last = [...ledger.trees].at(-1);
  if (last === undefined) return missing;
  const [name, checksums] = last;
  const copy = join(directory, 'copy');
  const { code, stderr } = await runCairn(['checkout', name, copy, '--export'], { server: url });
  if (code !== 0) missing.push(`tree ${name} at ${url}: ${stderr}`);
  else {
    const extra = (await readdir(copy)).filter((file) => !checksums.has(file));
    missing.push(...extra.map((file) => `${file} is not of the tree ${name}`));
    for (const [file, sha256] of checksums) await look(`${file} of ${name}`, sha256, () => readFile(join(copy, file)));
  }
  await rm(copy, { recursive: true, force: true });
  return missing;
}

/** Checks the disks of stopped servers: a stored blob must have three replicas, and a deleted blob none. */
export async function findWrongReplicas(
  directories: readonly string[],
  { blobs, deletedBlobs }: Ledger,
): Promise<string[]> {
  const copies = new Map([...blobs.keys(), ...deletedBlobs.keys()].map((name) => [name, 0]));
  for (const directory of directories) {
    const store = await openStoreIn(directory);
    for (const name of copies.keys()) {
      const [stat] = await store.stat([parseHash(name)]);
      if (stat !== undefined) copies.set(name, copies.get(name)! + 1);
    }
    await store.close();
  }
  const wrong = [...copies].filter(([name, count]) => count !== (blobs.has(name) ? 3 : 0));
  return wrong.map(([name, count]) => `${count} replicas of the ${blobs.has(name) ? '' : 'deleted '}blob ${name}`);
}
