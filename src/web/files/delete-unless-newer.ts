// Deletes a file as a confirmation has described it. The server checks that atomically with the deletion.

import { errorCode } from '../../base/errors.js';
import type { FileClient, FileEntry } from '../../client/browser.js';

/** Returns false, and deletes nothing, if the file has a newer version. Throws `not_found` if it has another name. */
export async function deleteUnlessNewer(
  files: FileClient,
  { file_id: id, file_name: name, version }: FileEntry,
): Promise<boolean> {
  try {
    await files.delete(id, { name, expectedVersion: version, purge: true });
    return true;
  } catch (error) {
    // The code has other causes too, which the user must see.
    if (errorCode(error) === 'failed_precondition' && (await files.info(id)).version !== version) return false;
    throw error;
  }
}
