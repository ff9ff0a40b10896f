// Sorts and searches the entries of a folder. Folders come first, and numbers in names sort by value.

export interface Order {
  readonly by: 'name' | 'size' | 'version' | 'modifiedAt';
  readonly isDescending: boolean;
}

type Sortable = { readonly kind: string; readonly name: string } & {
  readonly [Column in Exclude<Order['by'], 'name'>]?: number | undefined;
};

export function sortByName<T extends Sortable>(entries: readonly T[], language: string): T[] {
  const { compare } = new Intl.Collator(language, { numeric: true });
  return entries.toSorted((a, b) => compare(a.name, b.name));
}

/** Takes the result of `sortByName`, which is the slow part, and which breaks the ties. */
export function sortByColumn<T extends Sortable>(byName: readonly T[], { by, isDescending }: Order): T[] {
  const sort = (entries: T[]) => {
    if (by === 'name') return isDescending ? entries.reverse() : entries;
    return entries.sort((a, b) => ((a[by] ?? 0) - (b[by] ?? 0)) * (isDescending ? -1 : 1));
  };
  return sort(byName.filter(({ kind }) => kind === 'folder')).concat(
    sort(byName.filter(({ kind }) => kind !== 'folder')),
  );
}

/** Matches the names that contain every word of the query, ignoring case and accents. */
export function matcherOf(query: string): (entry: { readonly name: string }) => boolean {
  const words = fold(query).split(/\s+/);
  return ({ name }) => {
    const folded = fold(name);
    return words.every((word) => folded.includes(word));
  };
}

function fold(text: string): string {
  return text
    .normalize('NFKD')
    .replace(/[\u0300-\u036f]/g, '')
    .toLowerCase();
}
