// Deletes all files of a folder, after a question that says how many they are.

import { useState } from 'preact/hooks';
import { CairnError } from '../../client/browser.js';
import { ask } from '../state/confirmations.js';
import { attempt } from '../state/notice.js';
import { useTexts } from '../state/preferences.js';
import { goTo } from '../state/route.js';
import { useSession } from '../state/session.js';
import { storedTurn } from '../uploads/uploads.js';
import { folderOf } from './folders.js';

/** Twice the connections that a browser has to one server, so that these seldom rest. */
const deletedAtOnceCount = 12;

/** Somebody else may have deleted a file a moment ago. */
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
    const isMeant = await ask({ title: texts.files.deleteFolderTitle(folder), text, action: texts.delete });
    if (!isMeant) return;
    for (let done = 0; ; ) {
      const page = await files.list({ prefix: folder, pageSize: 100 });
      if (page.files.length === 0) break;
      for (let at = 0; at < page.files.length; at += deletedAtOnceCount) {
        const some = page.files.slice(at, at + deletedAtOnceCount);
        setLeft({ done, all: Math.max(total, done + some.length) });
        await Promise.all(some.map(({ file_id: id }) => files.delete(id).catch(unlessGone)));
        done += some.length;
      }
    }
    goTo('files', folderOf(folder.slice(0, -1)));
  };
  const start = async () => {
    await attempt(remove);
    setLeft(undefined);
    storedTurn.value += 1;
  };
  return (
    <button type="button" class="danger" onClick={start} disabled={left !== undefined}>
      {left === undefined ? texts.files.deleteFolder : texts.files.deleting(left.done, left.all)}
    </button>
  );
}
