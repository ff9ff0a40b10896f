// An entry's name on one line. A long name loses its middle, because similar names differ at their ends.

import type { Entry } from './folder.js';

const endCharactersCount = 10;
const characters = new Intl.Segmenter();

export function EntryName({ entry: { name, target } }: { readonly entry: Entry }) {
  const cut = characters.segment(name).containing(name.length - endCharactersCount)?.index ?? 0;
  const end = name.slice(cut);
  // An estimate, because a flex layout would put a line break into the name when a user copies it.
  const endEms = 0.6 * end.length + 0.4 * end.replace(/[^MWmw\u2e80-\uffff]/g, '').length;
  return (
    <span class="name">
      <span class="start" style={{ maxWidth: `calc(100% - ${endEms}em)` }}>
        {name.slice(0, cut)}
      </span>
      <span>{end || '/'}</span>
      {target !== undefined && <span class="quiet"> → {target}</span>}
    </span>
  );
}

/** Screen readers would take the two parts of the name for two words. */
export function labelOf({ name, target }: Entry): string {
  return target === undefined ? name || '/' : `${name} → ${target}`;
}
