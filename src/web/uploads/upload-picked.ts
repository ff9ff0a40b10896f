// Starts the upload of what the user has dropped or selected. It obeys the ignore files among that, and says what it leaves out.

import {
  checkIgnoreFileSize,
  ignoreFileBytesMax,
  ignoreFiles,
  isIgnoreFile,
  isStateDirectory,
  parseIgnoreFile,
} from '../../base/names/ignore-files.js';
import { folderOf, type IgnorePatterns, type IsExcluded, withParents } from '../../base/names/ignore-patterns.js';
import { attempt, notice } from '../state/notice.js';
import type { Texts } from '../text/english.js';
import type { Dropped, NamedFile } from './named-file.js';
import { addUpload } from './uploads.js';

export function uploadPicked(picked: Dropped | Promise<Dropped>, folder: string, { uploads }: Texts): void {
  void attempt(async () => {
    const { files, emptyFolders } = await picked;
    const [isInRecord, isIgnored] = [withParents(isStateDirectory), await ignoredBy(files)];
    const data = files.filter(({ name }) => !isInRecord(name.slice(folder.length), false));
    const { included = [], ignored = [] } = Object.groupBy(data, ({ name }) =>
      isIgnored(name, false) ? 'ignored' : 'included',
    );
    const empty = emptyFolders.filter((name) => !isIgnored(name, true));
    const remarks = [
      ...(ignored.length > 0 ? [uploads.ignored(ignored.length, ignored[0]!.name)] : []),
      ...(empty.length > 0 ? [uploads.emptyFolders(empty.length, empty[0]!)] : []),
    ];
    if (remarks.length > 0) notice.value = remarks.join(' ');
    addUpload(folder, included);
  });
}

/** The result takes names. It throws if an ignore file that applies is unusable. */
async function ignoredBy(files: readonly NamedFile[]): Promise<IsExcluded> {
  const parsers = new Map<string, () => IgnorePatterns>();
  for (const { name, content } of files.filter((file) => isIgnoreFile(file.name))) {
    const bytes = new Uint8Array(await content.slice(0, ignoreFileBytesMax).arrayBuffer());
    parsers.set(folderOf(name), () => {
      checkIgnoreFileSize(name, content.size);
      return parseIgnoreFile(name, bytes);
    });
  }
  return withParents(ignoreFiles((folder) => parsers.get(folder)?.()));
}
