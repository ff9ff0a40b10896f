import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { CheckoutRecord, contentOf } from '../../../src/client/checkout/checkout-record.js';
import type { CairnClient } from '../../../src/client/client.js';
import type { TreeItem } from '../../../src/format/tree/tree-item.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';

let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'cairn-record-'));
  vi.stubEnv('XDG_CACHE_HOME', folder);
});

afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(folder, { recursive: true, force: true });
});

const file = (path: string, text: string): TreeItem => {
  return { kind: 'file', path, digest: digestBlob(Buffer.from(text)), executable: false, readonly: false };
};

function recordOf(name: string, tree: readonly TreeItem[]): CheckoutRecord {
  return new CheckoutRecord({
    // Nothing was ever synced from there.
    client: {} as CairnClient,
    signal: new AbortController().signal,
    directory: '/some/directory',
    tree: digestBlob(Buffer.from(name)).hash,
    items: async function* () {
      yield* tree;
    },
    onWarning: (message) => expect.unreachable(message),
  });
}

/** Returns the entries that the next checkout considers written by Cairn. */
async function known(...items: readonly TreeItem[]): Promise<string[]> {
  const record = recordOf('next', []);
  const found: string[] = [];
  for (const item of items) if (await record.has(item.path, contentOf(item))) found.push(contentOf(item));
  return found;
}

it('records both the old entries and those of an interrupted checkout', async () => {
  const [one, two, three] = ['one', 'two', 'three'].map((text) => file('a', text)) as [TreeItem, TreeItem, TreeItem];
  await recordOf('one', [one]).finish(new Set());
  await recordOf('two', [two]).begin();
  await recordOf('three', [three]).begin();
  expect(await known(one, two, three, file('a', 'four'), file('b', 'one'))).toEqual([one, two, three].map(contentOf));
});

it('drops replaced and deleted entries, and keeps the others', async () => {
  const before = ['a', 'stays/deep/b', 'gone/c', 'refused'].map((path) => file(path, `old ${path}`));
  await recordOf('one', before).finish(new Set());
  const after = ['a', 'refused'].map((path) => file(path, `new ${path}`));
  await recordOf('two', after).finish(new Set(['stays', 'refused']));
  expect(await known(...before)).toEqual([before[1]!, before[3]!].map(contentOf));
  expect(await known(...after)).toEqual(after.map(contentOf));
});
