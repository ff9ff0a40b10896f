// The rows that a deletion must skip.

import type { DeleteOptions } from '../../base/store/blob-store.js';
import type { BlobRow } from './rows/blob-table.js';

export interface Exemptions {
  readonly isExempt: (row: BlobRow) => boolean;
  readonly isHeld?: DeleteOptions['isHeld'];
}
