// A set of object names. A session numbers its objects consecutively, so tens of millions take about a byte each.

/** Fits a small integer. */
const bitsPerWord = 30;

export class ObjectSet {
  /** Bitmaps of numbers, by the part of the name before the number. */
  readonly #series = new Map<string, Map<number, number>>();

  add(name: string): void {
    const { series, word, bit } = placeOf(name);
    let words = this.#series.get(series);
    if (words === undefined) {
      words = new Map();
      this.#series.set(series, words);
    }
    words.set(word, (words.get(word) ?? 0) | bit);
  }

  has(name: string): boolean {
    const { series, word, bit } = placeOf(name);
    return ((this.#series.get(series)?.get(word) ?? 0) & bit) !== 0;
  }
}

/** A name without a number is a series of its own. */
function placeOf(name: string): { readonly series: string; readonly word: number; readonly bit: number } {
  const [, series = name, digits = '0'] = /^((?:log|large)\/[^/]+\/p?)(\d+)-/.exec(name) ?? [];
  const number = Number(digits);
  return { series, word: Math.floor(number / bitsPerWord), bit: 1 << (number % bitsPerWord) };
}
