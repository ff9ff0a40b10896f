// Aligns rows of text in columns. Columns only grow, so rows that come in several groups line up as far as possible.
// No cell is cut, because users copy digests and names.

import { createRequire } from 'node:module';
import type StringWidth from 'string-width';

/** A wider cell shifts the rest of its own row, and does not widen its column. */
const columnWidthCharactersMax = 80;

export class Columns {
  readonly #widths: number[] = [];

  /** Returns one line for each row. */
  align(rows: readonly (readonly string[])[]): string[] {
    const widths = this.#widths;
    for (const row of rows) {
      for (const [at, width] of row.map(widthOf).entries()) {
        if (width <= columnWidthCharactersMax) widths[at] = Math.max(widths[at] ?? 0, width);
      }
    }
    const pad = (cell: string, at: number) => cell + ' '.repeat(Math.max(0, (widths[at] ?? 0) - widthOf(cell)));
    return rows.map((row) => {
      // A name may end in a space, so the line is not trimmed.
      const last = row.findLastIndex((cell) => cell !== '');
      return [...row.slice(0, Math.max(0, last)).map(pad), row[last]].join('  ');
    });
  }
}

let stringWidth: typeof StringWidth | undefined;

/** In terminal cells: a Chinese character takes two, and a combining accent none. */
function widthOf(text: string): number {
  if (/^[ -~]*$/.test(text)) return text.length;
  stringWidth ??= createRequire(import.meta.url)('string-width').default as typeof StringWidth;
  return stringWidth(text);
}
