// Uploads a blob whole unless its delta has stored it. The whole upload may find space that a first edit did not.

import { errorCode, errorReason } from '../../base/errors.js';

/** Resolves to whether the blob existed. If both ways lack space, it throws the refusal of the edit, which explains more. */
export async function deltaOrWhole(
  delta: Promise<boolean | undefined>,
  uploadWhole: () => Promise<boolean>,
): Promise<boolean> {
  try {
    const existed = await delta;
    if (existed !== undefined) return existed;
  } catch (refusal) {
    if (errorReason(refusal) !== 'first_edit') throw refusal;
    return uploadWhole().catch((error: unknown) => {
      throw errorCode(error) === 'no_space' ? refusal : error;
    });
  }
  return uploadWhole();
}
