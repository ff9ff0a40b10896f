// Checks a request's preconditions against the file's latest version.

import { nameTimeOfFile } from '../../../names/file/file-info.js';
import type { Condition } from '../../../names/file/version-adder.js';
import { blobTag, checkOf, type Preconditions } from '../conditions.js';

/** A route that gives the file by its id passes another `timeOf`. Another thread rebuilds only the default. */
export function whenFile(preconditions: Preconditions | undefined, timeOf = nameTimeOfFile): Condition | undefined {
  return checkOf(preconditions, (current) => [current && blobTag(current.manifest), current && timeOf(current)]);
}
