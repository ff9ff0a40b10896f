// Checks a request's preconditions against the file's latest version.

import type { Condition } from '../../../names/file/version-adder.js';
import { blobTag, checkOf, type Preconditions } from '../conditions.js';

export function whenFile(preconditions: Preconditions | undefined): Condition | undefined {
  return checkOf(preconditions, (current) => [current && blobTag(current.manifest), current?.modifiedAt]);
}
