// A directory or file in one version of a named tree.

import type { NamedTree } from '../../client/services/named-tree-client.js';
import { Failure } from '../components/failure.js';
import { type Crumb, PageHead } from '../components/page-head.js';
import { ShareLink } from '../components/share-link.js';
import { confirmAction } from '../state/confirmations.js';
import { useLoaded } from '../state/loaded.js';
import { attempt } from '../state/notice.js';
import { useTexts } from '../state/preferences.js';
import { goTo, hrefTo } from '../state/route.js';
import { useSession } from '../state/session.js';
import { DirectoryList } from './directory-list.js';
import { TreeFile } from './tree-file.js';
import { TreeVersions } from './tree-versions.js';

export interface TreeViewProps {
  readonly name: string;
  /** A version number, or undefined for the latest. */
  readonly version: string | undefined;
  /** Empty for the root. */
  readonly path: string;
}

export function TreeView({ name, version, path }: TreeViewProps) {
  const texts = useTexts();
  const session = useSession();
  const { blobs } = session;
  const { value, error, reload } = useLoaded(
    async (signal) => {
      const named = await (await blobs.namedTrees()).find(version === undefined ? name : `${name}@${version}`, {
        signal,
      });
      const tree = await blobs.tree(named.tree, { signal });
      return { named, tree, place: await tree.find(path) };
    },
    [blobs, name, version, path],
  );
  if (error) return <Failure error={error} onRetry={reload} />;
  if (value === undefined) return <p class="quiet waiting">{texts.loading}</p>;
  const { named, tree, place } = value;
  const file = place?.kind === 'file' ? place : undefined;
  const remove = async (reference: string, text: string) => {
    if (!(await confirmAction({ title: texts.trees.deleteTitle(reference), text, action: texts.delete }))) return;
    await (await blobs.namedTrees()).delete(reference);
    goTo('trees');
  };
  const title = path === '' ? name : path.slice(path.lastIndexOf('/') + 1);
  return (
    <>
      <PageHead title={title} above={crumbsAbove(named, path, texts.sections.trees)}>
        {path === '' && session.may('delete', name) && (
          <button
            type="button"
            class="danger"
            onClick={() => attempt(() => remove(name, texts.trees.deleteNameText(named.version)))}
          >
            {texts.trees.deleteName}
          </button>
        )}
        {path === '' && <ShareLink target={{ tree: `${name}@${named.version}` }} />}
      </PageHead>
      <div class="split">
        {place === undefined && <p class="empty">{texts.trees.missing}</p>}
        {place?.kind === 'directory' && <DirectoryList tree={tree} named={named} path={place.names.join('/')} />}
        {file && <TreeFile named={named} path={path} file={file} />}
        <TreeVersions named={named} path={path} file={file} />
      </div>
    </>
  );
}

function crumbsAbove({ name, version }: NamedTree, path: string, root: string): Crumb[] {
  const names = path.split('/').slice(0, -1);
  const directories = names.map((each, index) => ({
    name: each,
    href: hrefTo('tree', name, `${version}`, ...names.slice(0, index + 1)),
  }));
  const whole = path === '' ? [] : [{ name, href: hrefTo('tree', name, `${version}`) }];
  return [{ name: root, href: hrefTo('trees') }, ...whole, ...directories];
}
