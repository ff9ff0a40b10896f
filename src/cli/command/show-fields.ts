// Prints the fields of one item as a listing.

import { formatPath } from '../terminal/format.js';
import type { CommandContext } from './command-context.js';

export function showFields({ output, json }: CommandContext, fields: object): void {
  if (json) output.line(JSON.stringify(fields));
  else
    for (const [name, value] of Object.entries(fields)) output.row({ FIELD: name, VALUE: formatPath(String(value)) });
}
