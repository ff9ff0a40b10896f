// Deletes a named tree, after a confirmation that states the number of its versions. It deletes each of those by its
// number, so a version that arrives later stays. It starts with the oldest, so an interruption leaves the newest.

import { formatHash } from '../../client/browser.js';
import type { NamedTree, NamedTreeClient } from '../../client/services/named-tree-client.js';
import { DeleteButton, type OnProgress } from '../components/delete-button.js';
import { confirmAction } from '../state/confirmations.js';
import { notice } from '../state/notice.js';
import { useTexts } from '../state/preferences.js';
import { goTo } from '../state/route.js';
import { useSession } from '../state/session.js';
import { unlessGone } from '../state/unless-gone.js';

export function DeleteTree({ name }: { readonly name: string }) {
  const texts = useTexts();
  const { blobs } = useSession();
  const remove = async (onProgress: OnProgress) => {
    const trees = await blobs.namedTrees();
    const stated = new Set((await versionsOf(trees, name)).map(identityOf));
    const text = texts.trees.deleteNameText(stated.size);
    if (!(await confirmAction({ title: texts.trees.deleteTitle(name), text, action: texts.delete }))) return;
    // After a restore, the same numbers can belong to new versions.
    const doomed = (await versionsOf(trees, name)).filter((each) => stated.has(identityOf(each))).reverse();
    for (const [done, { version }] of doomed.entries()) {
      onProgress(done, doomed.length);
      await trees.delete(`${name}@${version}`).catch(unlessGone);
    }
    const spared = await versionsOf(trees, name).catch(unlessGone);
    if (spared?.length) notice.value = texts.trees.spared(name, spared.length);
    goTo('trees');
  };
  return <DeleteButton label={texts.trees.deleteName} onDelete={remove} />;
}

/** Newest first. */
function versionsOf(trees: NamedTreeClient, name: string): Promise<NamedTree[]> {
  return Array.fromAsync(trees.versions(name));
}

function identityOf({ version, storedAt, tree }: NamedTree): string {
  return `${version} ${storedAt} ${formatHash(tree)}`;
}
