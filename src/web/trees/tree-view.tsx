// A directory or file in one version of a named tree.

import { errorCode } from '../../base/errors.js';
import type { NamedTree } from '../../client/services/named-tree-client.js';
import { FolderBrowser } from '../browser/folder-browser.js';
import { Neighbours } from '../browser/neighbours.js';
import { Failure } from '../components/failure.js';
import { NameDialog } from '../components/name-dialog.js';
import { type Crumb, PageHead } from '../components/page-head.js';
import { ShareLink } from '../components/share-link.js';
import { saveContent } from '../content/content-url.js';
import { Viewer } from '../content/viewer.js';
import { asFolder } from '../files/folders.js';
import { confirmAction } from '../state/confirmations.js';
import { useLoaded } from '../state/loaded.js';
import { attempt, notice } from '../state/notice.js';
import { useTexts } from '../state/preferences.js';
import { goTo, hrefTo } from '../state/route.js';
import { useSession } from '../state/session.js';
import { DeleteTree } from './delete-tree.js';
import { FileFacts, TreeFacts } from './tree-facts.js';
import { hrefInTree, linkTargetInTree, openVersion, treeContent, treeFolder } from './tree-folder.js';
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
      const opened = await openVersion(session, version === undefined ? name : `${name}@${version}`, signal);
      const place = await opened.tree.find(path);
      return {
        named: opened.named,
        folder: place?.kind === 'directory' ? treeFolder(session, opened, place.names.join('/')) : undefined,
        file: place?.kind === 'file' ? { item: place, content: treeContent(session, opened, path, place) } : undefined,
      };
    },
    [blobs, name, version, path],
  );
  if (error) return <Failure error={error} onRetry={reload} />;
  if (value === undefined) return <p class="quiet waiting">{texts.loading}</p>;
  const { named, folder, file } = value;
  const openAsFiles = async (target: string) => {
    const open = (overwrite: boolean) =>
      session.files.openTree(`${name}@${named.version}`, asFolder(target), { overwrite });
    const { count, skipped } = await open(false).catch(async (error: unknown) => {
      const request = { title: texts.trees.replaceTitle, text: texts.trees.replaceText, action: texts.trees.replace };
      if (errorCode(error) !== 'already_exists' || !(await confirmAction(request))) throw error;
      return open(true);
    });
    notice.value = texts.trees.opened(count, skipped);
    goTo('files', asFolder(target));
  };
  const title = path === '' ? name : path.slice(path.lastIndexOf('/') + 1);
  return (
    <>
      <PageHead title={title} above={crumbsAbove(named, path, texts.sections.trees)}>
        {path === '' && session.may('delete', name) && <DeleteTree name={name} />}
        {path === '' && session.may('write', name) && (
          <NameDialog
            action={texts.trees.open}
            text={texts.trees.openText}
            label={texts.trees.folder}
            suggested={name}
            onSubmit={openAsFiles}
          />
        )}
        {path === '' && <ShareLink target={{ tree: `${name}@${named.version}` }} />}
        {file && (
          <>
            <Neighbours id={path} href={hrefInTree(named, path)} />
            <ShareLink target={linkTargetInTree(named, path)} />
            <button type="button" class="primary" onClick={() => attempt(() => saveContent(session, file.content))}>
              {texts.download}
            </button>
          </>
        )}
      </PageHead>
      <div class="split">
        <div>
          {folder && <FolderBrowser folder={folder} empty={<p>{texts.trees.emptyFolder}</p>} />}
          {file && <Viewer content={file.content} />}
          {!folder && !file && <p class="empty">{texts.trees.missing}</p>}
        </div>
        <div class="side">
          {path === '' && <TreeFacts named={named} />}
          {file && <FileFacts named={named} file={file.item} />}
          <TreeVersions named={named} path={path} file={file?.item} />
        </div>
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
