// A `TableSource`, from which a table is saved, with values that the test chooses.

import type { LogPosition } from '../../../src/lib/log/record.js';
import type { BlobTable } from '../../../src/store/cas/rows/blob-table.js';
import type { TableSource } from '../../../src/store/cas/rows/table-file.js';

/** By default the table has all rows and hides none, and the index is up to date. */
export function tableSource(table: BlobTable, position: LogPosition, given: Partial<TableSource> = {}): TableSource {
  return {
    table,
    filter: undefined,
    isComplete: true,
    position,
    closing: () => ({ indexedTo: position, hidden: [] }),
    indexed: async () => {},
    isStopped: () => false,
    ...given,
  };
}
