// Deletes files and folders, after a confirmation that states the number of files. A file that arrives later stays,
// and so does one that is renamed or gets a new version meanwhile.

import type { FileClient, FileEntry } from '../../client/browser.js';
import type { Entry } from '../browser/folder.js';
import { DeleteButton, type OnProgress } from '../components/delete-button.js';
import { confirmAction } from '../state/confirmations.js';
import { notice } from '../state/notice.js';
import { useTexts } from '../state/preferences.js';
import { useSession } from '../state/session.js';
import { unlessGone } from '../state/unless-gone.js';
import { filesRevision } from '../uploads/uploads.js';
import { deleteUnlessNewer } from './delete-unless-newer.js';
import { isShown, pageSize } from './file-folder.js';

/** Twice a browser's limit of connections per host, to keep them all busy. */
const deleteConcurrency = 12;

export interface DeleteEntriesProps {
  readonly label: string;
  /** The prefix of the entries' names. */
  readonly folder: string;
  readonly entries: readonly Entry[];
  readonly onDeleted?: () => void;
}

export function DeleteEntries({ label, folder, entries, onDeleted }: DeleteEntriesProps) {
  const texts = useTexts();
  const { files } = useSession();
  const remove = async (onProgress: OnProgress) => {
    const listed = await filesOf(files, folder, entries);
    const title =
      entries.length === 1 ? texts.files.deleteTitle(entries[0]!.name) : texts.files.deleteManyTitle(entries.length);
    if (
      !(await confirmAction({
        title,
        text: texts.files.deleteFolderText(listed.filter(isShown).length),
        action: texts.delete,
      }))
    )
      return;
    let sparedCount = 0;
    try {
      for (let done = 0; done < listed.length; done += deleteConcurrency) {
        onProgress(done, listed.length);
        const batch = listed.slice(done, done + deleteConcurrency);
        const deleted = await Promise.all(batch.map((file) => deleteUnlessNewer(files, file).catch(unlessGone)));
        sparedCount += deleted.filter((isDeleted) => isDeleted === false).length;
      }
    } finally {
      filesRevision.value += 1;
    }
    if (sparedCount > 0) notice.value = texts.files.spared(sparedCount);
    else onDeleted?.();
  };
  return <DeleteButton label={label} onDelete={remove} />;
}

/** Asks the server for the latest versions of the entries' files, because the list on the page may be outdated. */
async function filesOf(files: FileClient, folder: string, entries: readonly Entry[]): Promise<FileEntry[]> {
  const listed: FileEntry[] = [];
  const add = async ({ kind, id, name }: Entry) => {
    if (kind === 'folder') {
      for await (const page of files.listPages({ prefix: id, pageSize })) listed.push(...page);
    } else {
      const file = await files.info(id).catch(unlessGone);
      if (file?.file_name === folder + name) listed.push(file);
    }
  };
  for (let at = 0; at < entries.length; at += deleteConcurrency) {
    await Promise.all(entries.slice(at, at + deleteConcurrency).map(add));
  }
  return listed;
}
