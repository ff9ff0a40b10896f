// Case-insensitive file systems are rarely available, so their rules are tested on the walk itself.

import { mkdir, mkdtemp, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { CairnError } from '../../../src/base/errors.js';
import { SafeDirectory } from '../../../src/client/checkout/safe-directory.js';
import { openDirectoriesCountMax, walkBeside } from '../../../src/client/checkout/tree-walk.js';
import { comparePaths } from '../../../src/format/tree/tree-item.js';
import { makeItem, type TestTree } from '../../support/content/upload-tree.js';

let directory: string;
let root: SafeDirectory;

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'cairn-walk-'));
  root = SafeDirectory.open(directory);
});

afterEach(async () => {
  root.closeAll();
  await rm(directory, { recursive: true, force: true });
});

/** Returns the steps of the walk as lines. Creates missing directories. */
async function walk(tree: TestTree, foldsCase: boolean): Promise<string[]> {
  const lines: string[] = [];
  const items = Object.entries(tree)
    .map(([path, entry]) => makeItem(path, entry).item)
    .sort((a, b) => comparePaths(a.path, b.path));
  const respelled: Promise<void>[] = [];
  const steps = walkBeside(asAsync(items), {
    root,
    foldsCase,
    enter: (parent, name, path, existing) => {
      lines.push(`enter ${path} (${existing})`);
      return existing === 'directory' ? parent.openChild(name) : parent.makeChild(name);
    },
    respell: (to, from) => {
      lines.push(`respell ${from} ${to}`);
      respelled.push(rename(join(directory, from), join(directory, to)));
    },
    fail: (path, error: CairnError) => lines.push(`fail ${path} (${error.code})`),
  });
  for await (const step of steps) {
    if (step === 'pause') lines.push('pause');
    else if ('extra' in step) {
      lines.push(`extra ${step.extra.path}`);
      step.extra.directory.release();
    } else {
      const { item, directory: held, existing } = step.place;
      lines.push(`${held === undefined ? 'skip' : 'place'} ${item.path} (${existing})`);
      held?.release();
    }
  }
  await Promise.all(respelled);
  return lines;
}

async function* asAsync<Item>(items: readonly Item[]): AsyncGenerator<Item> {
  yield* items;
}

describe('a walk', () => {
  it('handles directories whose siblings sort between their entries', async () => {
    await mkdir(join(directory, 'a'));
    await writeFile(join(directory, 'a/y'), '');
    await writeFile(join(directory, 'b'), '');
    expect(await walk({ 'a-b': '', 'a/x': '', 'a.b': '', c: { directory: true } }, false)).toEqual([
      'place a-b (undefined)',
      'place a.b (undefined)',
      'enter a (directory)',
      'place a/x (undefined)',
      'extra a/y',
      'enter c (undefined)',
      'place c (undefined)',
      'extra b',
    ]);
    expect(root.openCount).toBe(1);
  });

  it('reports names that collide when case is folded, and skips their subtrees', async () => {
    const tree = {
      'A/x': '',
      File: '',
      'a/x': '',
      'a/y': '',
      file: '',
      'stra\u00dfe': '',
      STRASSE: '',
      '\u00e9': '',
      'e\u0301': '',
    };
    expect(await walk(tree, true)).toEqual([
      'enter A (undefined)',
      'place A/x (undefined)',
      'place File (undefined)',
      'place STRASSE (undefined)',
      'fail a (conflict)',
      'skip a/x (undefined)',
      'skip a/y (undefined)',
      'place e\u0301 (undefined)',
      'fail file (conflict)',
      'skip file (undefined)',
      'fail stra\u00dfe (conflict)',
      'skip stra\u00dfe (undefined)',
      'fail \u00e9 (conflict)',
      'skip \u00e9 (undefined)',
    ]);
    expect((await walk(tree, false)).filter((line) => line.startsWith('fail'))).toEqual([]);
  });

  it('renames an entry to the spelling of the tree', async () => {
    await writeFile(join(directory, 'readme'), '');
    expect(await walk({ README: '' }, true)).toEqual(['respell readme README', 'place README (file)']);
    expect(await readdir(directory)).toEqual(['README']);
    expect(await walk({ readme: '' }, false)).toEqual(['place readme (undefined)', 'extra README']);
  });

  it('pauses before it holds too many directories', async () => {
    const deep = Array.from({ length: openDirectoriesCountMax + 5 }, () => 'd').join('/');
    const lines = await walk({ [`${deep}/file`]: '' }, false);
    expect(lines.filter((line) => line === 'pause')).toHaveLength(6);
  });
});
