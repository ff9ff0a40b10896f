// Shows the start of a CSV or TSV file as a table, with its first row as the headings.

import { useMemo } from 'preact/hooks';
import { useTexts } from '../state/preferences.js';
import { guessSeparator, tableRows } from './table-rows.js';

const rowsCountMax = 1000;
const columnsCountMax = 50;

export interface TextTableProps {
  readonly name: string;
  readonly text: string;
  /** Whether the file continues after the text. */
  readonly isCut: boolean;
}

export function TextTable({ name, text, isCut }: TextTableProps) {
  const texts = useTexts();
  const [head = [], ...rows] = useMemo(() => {
    const first: string[][] = [];
    for (const row of tableRows(text, /\.tsv$/i.test(name) ? '\t' : guessSeparator(text), isCut)) {
      if (first.push(row) > rowsCountMax + 1) break;
    }
    return first;
  }, [name, text, isCut]);
  const isPartial = rows.length > rowsCountMax || [head, ...rows].some((row) => row.length > columnsCountMax);
  return (
    <>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it */}
      <div class="sheet" tabIndex={0}>
        <table aria-label={name}>
          <thead>
            <tr>
              {head.slice(0, columnsCountMax).map((cell, at) => (
                <th key={at}>{cell}</th>
              ))}
            </tr>
          </thead>
          <tbody>
            {rows.slice(0, rowsCountMax).map((row, index) => (
              <tr key={index}>
                {row.slice(0, columnsCountMax).map((cell, at) => (
                  <td key={at}>{cell}</td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {isPartial && <p class="bar quiet">{texts.viewer.tablePart}</p>}
    </>
  );
}
