// Checks a request's preconditions against the file's latest version.

import type { Condition } from '../../../names/file/version-adder.js';
import { blobTag } from '../conditions.js';
import type { CheckTag } from './api-route.js';

export function whenFile(checkTag: CheckTag | undefined): Condition | undefined {
  return checkTag && ((current) => checkTag(current && blobTag(current.manifest), current?.modifiedAt));
}
