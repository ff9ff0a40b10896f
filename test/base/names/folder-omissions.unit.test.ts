import { expect, it } from 'vitest';
import { withFolderOmissions as merge } from '../../../src/base/names/folder-omissions.js';
import { Excludes } from '../../../src/client/sync/sync-excludes.js';

const withFolderOmissions = (...parts: Parameters<typeof merge>) => merge(...parts).omissions;
const excluding = (...patterns: string[]) => ({ patterns, paths: [], incomplete: false });
const skipping = (...paths: string[]) => ({ patterns: [], paths, incomplete: true });

it("confines a folder's patterns to it, and replaces those of its last sync", () => {
  const first = withFolderOmissions(excluding('.env'), 'a[1]', excluding('old'));
  const { patterns } = withFolderOmissions(first, 'a[1]', excluding('.env', '*.tmp', '/top'));
  const paths = ['.env', 'a[1]/b/.env', 'a[1]/b/x.tmp', 'a[1]/top', 'x.tmp', 'a1/x.tmp', 'a[1]/b/top', 'a[1]/old'];
  const { isExcluded } = new Excludes(patterns);
  expect(paths.filter((path) => isExcluded(path, false))).toEqual(paths.slice(0, 4));
  expect(patterns).toHaveLength(3);
  expect(withFolderOmissions(excluding('/a/secret'), 'a').patterns).toEqual(['/a/secret']);
});

it('is incomplete until the folders with skipped paths have been replaced', () => {
  const both = withFolderOmissions(skipping('a/x'), 'b', skipping('y'));
  expect(both).toMatchObject(skipping('a/x', 'b/y'));
  const one = withFolderOmissions(both, 'a');
  expect(one).toMatchObject(skipping('b/y'));
  expect(withFolderOmissions(one, 'b')).toMatchObject(excluding());
  expect(withFolderOmissions(skipping('a/x', ''), 'a')).toMatchObject(skipping(''));
});

it('says when the patterns of many folders no longer fit, and keeps room for skipped paths', () => {
  let merged = merge(undefined, 'first');
  let day = 0;
  while (!merged.hasDroppedOmissions) merged = merge(merged.omissions, `day-${++day}`, excluding('*.tmp', '.env'));
  expect(day).toBeGreaterThan(100);
  const incomplete = withFolderOmissions(merged.omissions, 'last', skipping('x'));
  expect([incomplete.paths, withFolderOmissions(incomplete, 'last').incomplete]).toEqual([['last/x'], false]);
});
