// Compares folder listings with a brute-force scan of the names.

import { describe, expect, it } from 'vitest';
import { type FolderEntry, listFolder } from '../../../src/names/file/list-folder.js';
import { withFiles } from '../../support/servers/file-service.js';

const names = ['a', 'a/', 'a/b', 'a/b/c', 'a/b/d', 'a0', 'a//x', 'b/1/2/3', 'é/1', 'é1', '文/件'];
const nameOf = (entry: FolderEntry) => ('folder' in entry ? entry.folder : entry.file.name);

/** The expected listing, computed from all names. */
function expected(prefix: string): string[] {
  const found = names
    .filter((name) => name.startsWith(prefix))
    .map((name) => {
      const slash = name.indexOf('/', prefix.length);
      return slash < 0 ? name : name.slice(0, slash + 1);
    });
  return [...new Set(found)].sort((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)));
}

describe('listFolder', () => {
  it('lists files and folders in order, page by page, for arbitrary names', () =>
    withFiles(async ({ files, deps }) => {
      for (const name of names) await files.upload(name, Buffer.from(name));
      for (const prefix of ['', 'a', 'a/', 'a/b/', 'b/', 'b/1/2/', 'é', 'none/']) {
        for (const limit of [1, 2, 100]) {
          const found: string[] = [];
          for (let more = true; more;) {
            const page = await listFolder(deps.kv, { prefix, after: found.at(-1), limit });
            expect(page.entries.length).toBeLessThanOrEqual(limit);
            found.push(...page.entries.map(nameOf));
            more = page.more;
          }
          expect([prefix, limit, found]).toEqual([prefix, limit, expected(prefix)]);
        }
      }
    }));

  it('skips the contents of a subfolder, however large', () =>
    withFiles(async ({ files, deps }) => {
      for (let i = 0; i < 30; i++) await files.upload(`many/${i}`, new Uint8Array(0));
      await files.upload('next', new Uint8Array(0));
      let rowsRead = 0;
      const kv = {
        async range(...args: Parameters<typeof deps.kv.range>) {
          const page = await deps.kv.range(...args);
          rowsRead += page.items.length;
          return page;
        },
      };
      const { entries, more } = await listFolder(kv, { prefix: '', limit: 2 });
      expect([entries.map(nameOf), more]).toEqual([['many/', 'next'], false]);
      expect(rowsRead).toBeLessThan(6);
    }));

  it('reads only a few rows of each subfolder for a large page', () =>
    withFiles(async ({ files, deps }) => {
      await Promise.all(Array.from({ length: 600 }, (_, i) => files.upload(`${i % 10}/${i}`, new Uint8Array(0))));
      let rowsRead = 0;
      const range: typeof deps.kv.range = async (...args) => {
        const page = await deps.kv.range(...args);
        rowsRead += page.items.length;
        return page;
      };
      expect((await listFolder({ range }, { prefix: '', limit: 1000 })).entries).toHaveLength(10);
      expect(rowsRead).toBeLessThan(200);
    }));

  it('rejects a cursor outside the prefix', () =>
    withFiles(async ({ deps }) => {
      const asked = listFolder(deps.kv, { prefix: 'a/', after: 'b', limit: 1 });
      await expect(asked).rejects.toMatchObject({ code: 'invalid_argument' });
    }));
});
