// Keeps a new store or backup repository out of the folders in which another one expects only its own objects. The outer
// one would delete the inner one's objects, refuse writes, or refuse to start. Other nested prefixes are harmless.

import { CairnError } from '../../../base/errors.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import { storeObject } from './store-id.js';

/** See "Objects of a bucket" in docs/reference/formats.md. */
const exclusiveFolders = new Set(['generation', 'known', 'log', 'promises', 'saved']);

/** Throws `failed_precondition` if `url` is in such a folder. Sends no request unless its path has one of their names. */
export async function refuseNestedPrefix(
  url: string,
  open: (url: string) => Promise<Pick<ObjectStore, 'get' | 'close'>>,
): Promise<void> {
  const hasStore = async (location: string) => {
    const objects = await open(location);
    // The credentials may be limited to the inner prefix.
    const found = await objects.get(storeObject).catch(() => undefined);
    await objects.close();
    return found !== undefined;
  };
  const [, bucket, path = '', query = ''] = /^(s3:\/\/[^/?]+)\/([^?]*)(.*)$/.exec(url) ?? [];
  const folders = path.split('/');
  for (const [depth, folder] of folders.entries()) {
    if (!exclusiveFolders.has(folder)) continue;
    const outerUrl = [bucket, ...folders.slice(0, depth)].join('/');
    if (!(await hasStore(outerUrl + query))) continue;
    // A store that already exists there must still open.
    if (await hasStore(url)) return;
    throw new CairnError(
      'failed_precondition',
      `the folder ${folder}/ belongs to the store or backup repository at ${outerUrl}: choose another prefix`,
    );
  }
}
