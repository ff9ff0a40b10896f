import { expect, it } from 'vitest';
import { hashHex } from '../../../src/base/digest.js';
import { diffPath, diffTrees } from '../../../src/format/tree/diff-trees.js';
import { inFolder } from '../../../src/format/tree/folder-reader.js';
import { type NewContent, replacePath } from '../../../src/format/tree/replace-path.js';
import { isAtOrBelowPath, type TreeItem } from '../../../src/format/tree/tree-item.js';
import {
  all,
  emptyDirectory,
  file,
  link,
  NodeShelf,
  projectItems,
  randomItem,
  randomItems,
  sorted,
} from '../../support/content/trees.js';
import { itRandom } from '../../support/simulation/it-random.js';

/** What a directory has after the same edit. */
function edited(items: readonly TreeItem[], path: string, added: readonly TreeItem[]): TreeItem[] {
  const rest = items.filter((item) => !isAtOrBelowPath(item.path, path));
  if (added.length > 0) return sorted([...rest.filter((item) => !isAtOrBelowPath(path, item.path)), ...added]);
  const parent = path.slice(0, Math.max(0, path.lastIndexOf('/')));
  const isEmptied =
    rest.length < items.length && parent !== '' && !rest.some((item) => isAtOrBelowPath(item.path, parent));
  return sorted(isEmptied ? [...rest, emptyDirectory(parent)] : rest);
}

async function replace(items: readonly TreeItem[], path: string, content: NewContent) {
  const shelf = new NodeShelf();
  const before = await shelf.build(items);
  shelf.stored = [];
  const after = await replacePath({ read: shelf.source, store: shelf.store }, before.digest.hash, path, content);
  return { shelf, before, after };
}

itRandom('gives the tree that a build of all entries gives', 150, async (random) => {
  const items = randomItems(random, random.pick([0, 3, 300, 3000]));
  const names = (items.length > 0 ? random.pick(items).path : 'a').split('/');
  const path = [
    ...names.slice(0, 1 + random.below(names.length)),
    ...random.pick([[], [], ['new'], ['new', 'a']]),
  ].join('/');
  const below = randomItems(random, random.pick([1, 10, 1000])).map((item) => inFolder(path, item));
  const content = random.pick<NewContent>([{}, { item: randomItem(random, path) }, { below }]);
  const added = content.item ? [content.item] : content.below ? below : [];
  const isBlocked = items.some(
    (item) => item.kind !== 'directory' && item.path !== path && isAtOrBelowPath(path, item.path),
  );
  if (isBlocked && added.length > 0) {
    await expect(replace(items, path, content)).rejects.toMatchObject({ code: 'failed_precondition' });
    return;
  }
  const { shelf, before, after } = await replace(items, path, content);
  expect(after).toMatchObject(await new NodeShelf().build(edited(items, path, added)));
  const trees = [before.digest.hash, after.digest.hash] as const;
  const changes = await all(diffTrees(shelf.source, ...trees));
  const atPath = changes.filter((change) => isAtOrBelowPath((change.before ?? change.after)!.path, path));
  expect(await all(diffPath(shelf.source, ...trees, path))).toEqual(atPath);
});

it('reads and writes only the nodes around the path', async () => {
  const [items, path] = [projectItems(50_000), 'node_modules/package-400'];
  const { shelf, after } = await replace(items, path, { below: [file(`${path}/a`)] });
  expect(after).toMatchObject(await new NodeShelf().build(edited(items, path, [file(`${path}/a`)])));
  expect(shelf.nodes.size).toBeGreaterThan(200);
  expect([new Set(shelf.reads).size, shelf.stored.length].every((count) => count < 15)).toBe(true);
  expect(after.keptNodes.some((node) => shelf.stored.some(({ hash }) => hashHex(hash) === hashHex(node)))).toBe(false);
});

it('refuses a link that would leave the tree from its new place', async () => {
  await expect(replace([], 'a', { below: [link('a/b', '../../c')] })).rejects.toMatchObject({
    code: 'invalid_argument',
  });
});
