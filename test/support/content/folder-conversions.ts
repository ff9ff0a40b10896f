// Converts a folder to a tree and a tree to a folder on any deployment, deletes the sources, and measures the store.

import { expect } from 'vitest';
import { connect } from '../../../src/client/connect.js';
import { FileClient } from '../../../src/client/files/file-client.js';
import { encodeNode } from '../../../src/format/tree/tree-node.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { runCairn } from '../processes/cairn-process.js';
import { seededRandom } from '../simulation/random.js';
import { file, leaf } from './trees.js';

const size = 1_900_000;

/** What `convertBothWays` returns if chunks are shared. */
export const sharedConversions = { stored: [2, 2, 2, 0], areIntact: [true, true] };

/**
 * `stored` is the growth of the node's store in units of one content: with two contents, after the conversions, without
 * their sources, and without their results. The contents are too small for `gc` to chunk them with the default settings.
 */
export async function convertBothWays(url: string): Promise<typeof sharedConversions> {
  const [client, files] = [connect(url), new FileClient({ addresses: [url] })];
  const storedBytes = async () =>
    Number(/^cairn_store_stored_bytes\S* (\S+)/m.exec(await (await fetch(`${url}/metrics`)).text())![1]);
  const before = await storedBytes();
  const stored: number[] = [];
  const growth = async () => Math.max(0, Math.round(((await storedBytes()) - before) / size));
  const measure = async () => stored.push(await growth());
  /** A chunk is freed only after its last reader has ended, which may take another run. */
  const gcDownTo = (units: number) =>
    expect.poll(() => runCairn(['gc'], { server: url }).then(growth), { interval: 500 }).toBeLessThanOrEqual(units);
  try {
    const [ofFile, ofTree] = [101, 102].map((seed) => Buffer.from(seededRandom(seed).bytes(size))) as [Buffer, Buffer];
    const names = await client.namedTrees();
    const { file_id } = await files.upload('source/a', ofFile);
    const [digest, node] = [digestBlob(ofTree), encodeNode(leaf({ ...file('b'), digest: digestBlob(ofTree) }))];
    await Promise.all([client.put(ofTree), client.put(node)]);
    await names.set('source', digestBlob(node).hash);
    await files.moveFolder('source/', 'moved/');
    await measure();
    await Promise.all([files.snapshot('moved/', 'result'), files.openTree('source', 'result/')]);
    await measure();
    await Promise.all([files.delete(file_id), names.delete('source')]);
    await client.delete([digest.hash]);
    await gcDownTo(2);
    await measure();
    const read = async (path: string) => Buffer.from(await (await fetch(url + path)).arrayBuffer());
    const areIntact = [ofFile.equals(await read('/trees/@result/a')), ofTree.equals(await read('/files/result/b'))];
    await Promise.all([files.delete((await files.infoByName('result/b')).file_id), names.delete('result')]);
    await gcDownTo(0);
    await measure();
    return { stored, areIntact };
  } finally {
    client.close();
    files.close();
  }
}
