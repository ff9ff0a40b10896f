// The routes of named trees and of cache entries.

import { mkdir } from 'node:fs/promises';
import { hashHex } from '../../../src/base/digest.js';
import { CairnError } from '../../../src/base/errors.js';
import type { SyncOptions } from '../../../src/client/sync/sync.js';
import { TreeService } from '../../../src/gen/cairn/v1/tree_service_pb.js';
import { type Connection, collect } from './connection.js';
import { contentOf, type Files, readDirectory, treePaths, writeDirectory } from './contents.js';
import type { Kind, Listed, Write, WriteRoute } from './kind.js';
import { deleteKey } from './values.js';

const referenceTo = (name: string, version?: Listed) => (version ? `${name}@${version.number}` : name);
const expectedVersion = ({ ifNew, ifLatest }: Write) => (ifNew ? 0 : ifLatest?.number);

const sync = (via: Connection, { content }: Write, options: SyncOptions = {}) =>
  via.inUsedDirectory(async (directory) => via.client.sync(await writeDirectory(directory, content.files), options));

/** Stores the tree first, and then names it. */
function setNamedTree(marks: NonNullable<WriteRoute['marks']>): WriteRoute {
  return {
    conditions: ['ifNew', 'ifLatest'],
    reusesBytes: true,
    marks,
    async send(via, write) {
      const { tree } = await sync(via, write);
      const expected = expectedVersion(write);
      await via.rpc(TreeService).setNamedTree({
        name: write.name,
        tree,
        isRestored: marks.isRestored === true,
        // Without omissions, a repeated tree would keep its mark.
        omissions: { incomplete: marks.isIncomplete === true },
        ...(expected !== undefined && { expectedVersion: BigInt(expected) }),
      });
    },
  };
}

async function downloadTree(via: Connection, root: string): Promise<Files> {
  const files: Record<string, Buffer> = {};
  for (const path of treePaths) files[path] = await via.download(root + path);
  return files;
}

export const tree: Kind = {
  name: 'tree',
  family: 'versions',
  newContent: (contents, base) => contentOf(contents.directory(base?.files)),
  writes: {
    'client.sync': {
      conditions: ['ifNew', 'ifLatest'],
      reusesBytes: true,
      send: (via, write) => sync(via, write, { name: write.name, expectedVersion: expectedVersion(write) }),
    },
    // The model of data sets edits single folders.
    EditNamedTree: {
      conditions: ['ifNew', 'ifLatest'],
      reusesBytes: true,
      async send(via, write) {
        const [{ tree }, names] = [await sync(via, write), await via.client.namedTrees()];
        const omissions = { patterns: [], paths: [], incomplete: false };
        await names.replace(write.name, '', tree, { omissions, expectedVersion: expectedVersion(write) });
      },
    },
    'SetNamedTree, incomplete': setNamedTree({ isIncomplete: true }),
    'SetNamedTree, restored': setNamedTree({ isRestored: true }),
  },
  reads: {
    async checkout(via, name, version) {
      const directory = via.newPath();
      await via.client.checkout(referenceTo(name, version), directory, { cache: false, export: true });
      return readDirectory(directory);
    },
    async GET(via, name, version) {
      const found = await (await via.client.namedTrees()).find(referenceTo(name, version));
      return downloadTree(via, `/trees/@${encodeURIComponent(name)}@${found.version}/`);
    },
    link: async (via, name, version) => downloadTree(via, await via.link({ tree: referenceTo(name, version) })),
  },
  removals: { DeleteNamedTree: (via, name) => via.rpc(TreeService).deleteNamedTree({ name }) },
  async list(via, name) {
    const versions = await collect((await via.client.namedTrees()).versions(name));
    return versions.reverse().map(({ version, tree }) => ({ number: version, digest: hashHex(tree) }));
  },
  prune: (via, name, _, last) => via.rpc(TreeService).pruneNamedTree({ name, keepLast: BigInt(last) }),
};

/** Lists of paths for a save or a restore, each with the files that it selects. */
export const pathLists: readonly (readonly [paths: readonly string[], selects: RegExp])[] = [
  [['*'], /./],
  [['a'], /^a$/],
  [['a*'], /^a/],
  [['a', 'sub'], /^a$|^sub/],
  [['sub', '!sub/b'], /^sub\/deep/],
  [['sub', '!sub/deep'], /^sub\/b/],
  [['sub', '!sub/deep', 'sub/deep/c'], /^sub\/(b|deep\/c)/],
];

export const selected = (directory: Files, selects: RegExp): Files =>
  Object.fromEntries(Object.entries(directory).filter(([path]) => selects.test(path)));

export async function restoreEntry(via: Connection, key: string, paths: readonly string[]) {
  const cwd = via.newPath();
  await mkdir(cwd);
  const restored = await via.client.restoreCache(key, paths, { cwd, requireAll: true });
  return restored && { isExact: restored.isExact, files: await readDirectory(cwd) };
}

export const entry: Kind = {
  name: 'entry',
  family: 'key',
  newContent(contents, base, random) {
    const directory = contents.directory(base?.saved?.directory);
    const [paths, selects] = random.pick(pathLists);
    return { ...contentOf(selected(directory, selects)), saved: { directory, paths } };
  },
  writes: {
    'client.saveCache, SaveEntry': {
      reusesBytes: true,
      send: async (via, { name, content: { saved } }) =>
        via.client.saveCache(name, saved!.paths, { cwd: await writeDirectory(via.newPath(), saved!.directory) }),
    },
  },
  reads: {
    async restoreCache(via, name) {
      const restored = await restoreEntry(via, name, ['*']);
      if (restored === undefined) throw new CairnError('not_found', 'a miss');
      return restored.files;
    },
  },
  removals: { DeleteCacheKey: deleteKey('dir') },
};
