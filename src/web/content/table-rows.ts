// Splits CSV (RFC 4180) and its variants into cells, for a preview. Malformed quotes are kept as text.

/** The most frequent separator of the first line. Spreadsheets use semicolons where the comma is the decimal mark. */
export function guessSeparator(text: string): string {
  const line = /^.*/.exec(text)![0].replace(/"[^"]*"/g, '');
  return [',', ';', '\t'].reduce((best, each) => (line.split(each).length > line.split(best).length ? each : best));
}

/** If the text `isCut`, its unfinished last row is left out. */
export function* tableRows(text: string, separator: string, isCut: boolean): Generator<string[]> {
  const quotedCell = `"([^"]*(?:""[^"]*)*)${isCut ? '(?:"|$)' : '"'}`;
  const cell = new RegExp(`(?:${quotedCell}|([^${separator}\\r\\n]*))(${separator}|\\r\\n?|\\n|$)`, 'y');
  for (let row: string[] = []; cell.lastIndex < text.length || row.length > 0;) {
    const [, quoted, plain, end] = cell.exec(text)!;
    row.push(plain ?? quoted!.replaceAll('""', '"'));
    if (end === separator) continue;
    if (end !== '' || !isCut) yield row;
    row = [];
  }
}
