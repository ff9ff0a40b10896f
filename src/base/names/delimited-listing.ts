// Lists sorted names as a hierarchy: the names that have the delimiter after the prefix appear once, as their folder. The scan
// seeks past a folder after finding its first name, so the cost does not grow with the folder's size. Each read is sized by
// the yield of the last one: short among large folders, and long among files.

import { fileLimits } from '../limits/file.js';
import { metadataLimits } from '../limits/metadata.js';

/** Names of a folder that a listing reads through. Beyond about this many, a new seek is cheaper. */
const folderNamesPerSeekCount = 8;
/** Sorts after every other character. */
const lastCharacter = '\u{10ffff}';

export interface DelimitedRequest {
  readonly prefix: string;
  /** Empty for a flat listing. */
  readonly delimiter: string;
  /** The last name or folder of the previous page. It starts with the prefix, or is empty for the first page. */
  readonly after: string;
  readonly limit: number;
}

export interface SortedNames<Item> {
  /** Up to `count` items that have the prefix and follow `after`, in the order of their UTF-8. At least one if there are `more`. */
  read(after: string, count: number): Promise<{ readonly items: readonly Item[]; readonly more: boolean }>;
  nameOf(item: Item): string;
}

export interface DelimitedPage<Item> {
  /** A folder ends in the delimiter. */
  readonly entries: readonly ({ readonly file: Item } | { readonly folder: string })[];
  readonly more: boolean;
}

/** The folder as which a listing shows the name. Undefined if it shows the name itself. */
export function folderOf(
  name: string,
  { prefix, delimiter }: Pick<DelimitedRequest, 'prefix' | 'delimiter'>,
): string | undefined {
  const at = delimiter === '' ? -1 : name.indexOf(delimiter, prefix.length);
  return at < 0 ? undefined : name.slice(0, at + delimiter.length);
}

export async function listDelimited<Item>(
  names: SortedNames<Item>,
  request: DelimitedRequest,
): Promise<DelimitedPage<Item>> {
  const { limit, delimiter } = request;
  const entries: DelimitedPage<Item>['entries'][number][] = [];
  let last = request.after;
  let folder = last !== '' && folderOf(last, request) === last ? last : undefined;
  let count: number = delimiter === '' ? metadataLimits.kvPageCountMax : fileLimits.filesPageCountMax + 1;
  for (let isMore = true; isMore && entries.length <= limit;) {
    const before = entries.length;
    const after = folder === undefined || last.startsWith(folder + lastCharacter) ? last : folder + lastCharacter;
    // One extra entry shows whether there is a next page.
    const page = await names.read(after, Math.min(count, limit + 1 - before));
    for (const item of page.items) {
      last = names.nameOf(item);
      if (folder !== undefined && last.startsWith(folder)) continue;
      folder = folderOf(last, request);
      entries.push(folder === undefined ? { file: item } : { folder });
    }
    isMore = page.more;
    count = Math.min(metadataLimits.kvPageCountMax, folderNamesPerSeekCount * Math.max(1, entries.length - before));
  }
  return { entries: entries.slice(0, limit), more: entries.length > limit };
}
