import { describe, expect, it, vi } from 'vitest';
import type { KvStore } from '../../../src/meta/kv.js';
import { ListCursors, listMarksCountMax } from '../../../src/names/file/list-cursors.js';
import { withFiles } from '../../support/servers/file-service.js';

const key = Uint8Array.of(7);

describe('cached listing cursors', () => {
  it('are the nearest before a page, for the same prefix and revision', () => {
    const cursors = new ListCursors();
    cursors.setRevision(3);
    cursors.remember(3, 'a', 100, 20, key);
    cursors.remember(3, 'a', 100, 40, key);
    cursors.remember(2, 'a', 100, 60, key);
    expect(cursors.total('a')).toBe(100);
    expect(cursors.nearest('a', 39).passed).toBe(20);
    expect(cursors.nearest('a', 80).passed).toBe(40);
    expect(cursors.nearest('a', 19)).toEqual({ passed: 0, after: undefined });
    expect(cursors.nearest('b', 80).passed).toBe(0);
    cursors.setRevision(4);
    expect(cursors.nearest('a', 80).passed).toBe(0);
    expect(cursors.total('a')).toBeUndefined();
  });

  it('are limited in number', () => {
    const cursors = new ListCursors();
    cursors.setRevision(1);
    for (let i = 0; i <= listMarksCountMax; i++) cursors.remember(1, `${i}`, 1, 1, key);
    expect(cursors.total('0')).toBeUndefined();
    expect(cursors.total(`${listMarksCountMax}`)).toBe(1);
  });

  it('make each next page cost one page of reads, until a file changes', () =>
    withFiles(async ({ files, deps: { kv } }) => {
      let rows = 0;
      const range = kv.range.bind(kv);
      Object.assign(kv, {
        range: async (...asked: Parameters<KvStore['range']>) => {
          const result = await range(...asked);
          if (Buffer.from(asked[0].start).includes('name')) rows += result.items.length;
          return result;
        },
      });
      for (let i = 0; i < 30; i++) await files.upload(`name-${i + 10}`, new Uint8Array(1));
      const names: string[] = [];
      for (let page = 1; page <= 6; page++) {
        const { items, total } = await files.list({ prefix: 'name', page, pageSize: 5 });
        expect(total).toBe(30);
        names.push(...items.map(({ name }) => name));
      }
      expect(names).toEqual(Array.from({ length: 30 }, (_, i) => `name-${i + 10}`));
      expect(rows).toBe(30);
      await files.upload('name-05', new Uint8Array(1));
      const [first] = (await files.list({ prefix: 'name', page: 6, pageSize: 5 })).items;
      expect(first!.name).toBe('name-34');
      expect((await files.list({ prefix: 'name', page: 7, pageSize: 5 })).total).toBe(31);
    }));
});

it.each([{ within: undefined }, { within: ['team'] }])('listAfter reads only its page within $within', ({ within }) =>
  withFiles(async ({ files, deps: { kv } }) => {
    for (let i = 10; i < 30; i++) await files.upload(`team/${i}`, new Uint8Array(1));
    const [range, count] = [vi.spyOn(kv, 'range'), vi.spyOn(kv, 'count')];
    const page = await files.listAfter({ prefix: 'team/', after: 'team/25', pageSize: 2, within });
    expect(page).toMatchObject({ items: [{ name: 'team/26' }, { name: 'team/27' }], more: true });
    const ofNames = range.mock.calls.filter(([{ start }]) => Buffer.from(start).includes('team'));
    expect(ofNames.map(([, options]) => options?.limit)).toEqual([2]);
    expect(count).not.toHaveBeenCalled();
  }),
);
