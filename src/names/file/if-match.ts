// The precondition that a file has a certain content. Another thread can rebuild it from its `source`.

import { formatHash, withheldHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { Condition } from './version-adder.js';

/** `etag` is the formatted hash of a manifest. Without it, there is no condition. */
export function ifMatch(etag: string | undefined): Condition | undefined {
  if (etag === undefined) return undefined;
  const check: Condition = (current) => {
    const actual = current && formatHash(current.manifest);
    if (actual === etag) return;
    refuseWithheldTag(etag);
    // The tag would let a caller that may only write read the content.
    throw new CairnError(
      'failed_precondition',
      `if_match failed: the file ${actual ? 'has another etag' : 'does not exist'}`,
    );
  };
  return Object.assign(check, { source: etag });
}

/** For a condition that has failed. Throws if it lists the tag that a caller gets in place of one that it may not see. */
export function refuseWithheldTag(tags: string | undefined): void {
  if (!tags?.includes(formatHash(withheldHash))) return;
  throw new CairnError(
    'failed_precondition',
    'the etag of zeros matches nothing: the real one was withheld from a caller that may not read the file. To get it, complete the upload with the SHA-256 of its content',
  );
}
