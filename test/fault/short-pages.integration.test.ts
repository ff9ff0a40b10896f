// A page of the metadata ends early once its rows are large. No list may take such a page for its last one.

import { expect, it, onTestFinished } from 'vitest';
import { metadataLimits } from '../../src/base/limits/metadata.js';
import { startTeams } from '../support/access/teams.js';
import { uploadTree } from '../support/content/upload-tree.js';
import { lowerLimits } from '../support/runner/lower-limits.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';

const directory = suiteDirectory('short-pages');

async function countOf(items: AsyncIterable<unknown>): Promise<number> {
  let count = 0;
  for await (const _ of items) count++;
  return count;
}

it('lists every name although each page has one row', async () => {
  const teams = await startTeams(directory, { workers: 0 });
  onTestFinished(() => teams.close());
  const { root } = teams;
  const [trees, retention] = [await root.client.namedTrees(), await root.client.retention()];
  const [accounts, streams] = [await root.client.accounts(), await root.client.streams()];
  for (const name of ['a', 'b', 'c']) {
    const tree = await uploadTree(root.client, { file: name });
    await Promise.all([trees.set(name, tree), trees.set('versions', tree), retention.pin(name, tree)]);
    for (const folder of ['files', 'streams']) await root.http(`PUT /${folder}/${name}`, name);
    await teams.add(name, ['reader']);
    await accounts.createToken({ account: 'a' });
  }
  lowerLimits(metadataLimits, { kvPageBytesMax: 1 });
  const files = JSON.parse((await root.http('GET /api/v1/files')).text).data;
  expect({
    files: [files.files.length, files.total],
    trees: await countOf(trees.list()),
    versions: await countOf(trees.versions('versions')),
    pins: await countOf(retention.pins()),
    streams: await countOf(streams.list()),
    accounts: await countOf(accounts.accounts()),
    tokens: await countOf(accounts.tokens('a')),
  }).toEqual({ files: [3, 3], trees: 4, versions: 3, pins: 3, streams: 3, accounts: 4, tokens: 4 });
});
