// Deletes all files in a folder, after a confirmation that states their number.

import { useState } from 'preact/hooks';
import { CairnError } from '../../client/browser.js';
import { confirmAction } from '../state/confirmations.js';
import { attempt } from '../state/notice.js';
import { useTexts } from '../state/preferences.js';
import { goTo } from '../state/route.js';
import { useSession } from '../state/session.js';
import { filesRevision } from '../uploads/uploads.js';
import { folderOf } from './folders.js';

/** Twice a browser's limit of connections per host, to keep them all busy. */
const deleteConcurrency = 12;

/** Another client may have just deleted the file. */
function unlessGone(error: unknown): void {
  if (!(error instanceof CairnError && error.code === 'not_found')) throw error;
}

export function DeleteFolder({ folder }: { readonly folder: string }) {
  const texts = useTexts();
  const { files } = useSession();
  const [left, setLeft] = useState<{ readonly done: number; readonly all: number }>();
  const remove = async () => {
    const { total } = await files.list({ prefix: folder, pageSize: 1 });
    const text = texts.files.deleteFolderText(total);
    const isConfirmed = await confirmAction({
      title: texts.files.deleteFolderTitle(folder),
      text,
      action: texts.delete,
    });
    if (!isConfirmed) return;
    for (let done = 0; ; ) {
      // Always the first page, since the earlier ones are deleted.
      const { value: page } = await files.listPages({ prefix: folder }).next();
      if (page === undefined) break;
      for (let at = 0; at < page.length; at += deleteConcurrency) {
        const batch = page.slice(at, at + deleteConcurrency);
        setLeft({ done, all: Math.max(total, done + batch.length) });
        await Promise.all(batch.map(({ file_id: id }) => files.delete(id).catch(unlessGone)));
        done += batch.length;
      }
    }
    goTo('files', folderOf(folder.slice(0, -1)));
  };
  const start = async () => {
    await attempt(remove);
    setLeft(undefined);
    filesRevision.value += 1;
  };
  return (
    <button type="button" class="danger" onClick={start} disabled={left !== undefined}>
      {left === undefined ? texts.files.deleteFolder : texts.files.deleting(left.done, left.all)}
    </button>
  );
}
