// Deletes files and folders, after a confirmation that states the number of files. A file that arrives later stays,
// and so does one that is renamed meanwhile.

import { useState } from 'preact/hooks';
import { CairnError } from '../../client/browser.js';
import type { Entry } from '../browser/folder.js';
import { confirmAction } from '../state/confirmations.js';
import { attempt } from '../state/notice.js';
import { useTexts } from '../state/preferences.js';
import { useSession } from '../state/session.js';
import { filesRevision } from '../uploads/uploads.js';
import { pageSize } from './file-folder.js';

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
  const [progress, setProgress] = useState<string>();
  const remove = async () => {
    const listed: { readonly id: string; readonly name: string }[] = [];
    for (const { kind, id, name } of entries) {
      if (kind !== 'folder') listed.push({ id, name: folder + name });
      else
        for await (const page of files.listPages({ prefix: id, pageSize }))
          listed.push(...page.map((file) => ({ id: file.file_id, name: file.file_name })));
    }
    const title =
      entries.length === 1 ? texts.files.deleteTitle(entries[0]!.name) : texts.files.deleteManyTitle(entries.length);
    if (!(await confirmAction({ title, text: texts.files.deleteFolderText(listed.length), action: texts.delete })))
      return;
    try {
      for (let done = 0; done < listed.length; done += deleteConcurrency) {
        setProgress(texts.files.deleting(done, listed.length));
        const batch = listed.slice(done, done + deleteConcurrency);
        await Promise.all(batch.map(({ id, name }) => files.delete(id, { name }).catch(unlessGone)));
      }
    } finally {
      filesRevision.value += 1;
    }
    onDeleted?.();
  };
  const start = async () => {
    if (progress !== undefined) return;
    setProgress(texts.working);
    await attempt(remove);
    setProgress(undefined);
  };
  // A disabled button could not take the focus back from the dialog.
  return (
    <button type="button" class="danger" onClick={start} aria-disabled={progress !== undefined}>
      {progress ?? label}
    </button>
  );
}

/** Another client may have just deleted or moved the file. */
function unlessGone(error: unknown): void {
  if (!(error instanceof CairnError && error.code === 'not_found')) throw error;
}
