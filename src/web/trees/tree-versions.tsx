// A named tree's version history, with writers and messages. For a selected file, each version shows whether it differs, and a download.

import { useEffect, useState } from 'preact/hooks';
import { hashesEqual } from '../../base/digest.js';
import { describeWriter } from '../../base/names/writer.js';
import { treeSource } from '../../client/blobs/tree-source.js';
import type { NamedTree } from '../../client/services/named-tree-client.js';
import { changingVersions, type PathChange } from '../../format/tree/path-history.js';
import type { FileItem } from '../../format/tree/tree-item.js';
import { Versions } from '../components/versions.js';
import { blobContent } from '../content/content.js';
import { saveContent } from '../content/content-url.js';
import { useList } from '../state/list.js';
import { attempt } from '../state/notice.js';
import { useTexts } from '../state/preferences.js';
import { hrefTo } from '../state/route.js';
import { useSession } from '../state/session.js';
import { useFormat } from '../state/use-format.js';

export interface TreeVersionsProps {
  readonly named: NamedTree;
  readonly path: string;
  /** Undefined for a directory. */
  readonly file: FileItem | undefined;
}

export function TreeVersions({ named, path, file }: TreeVersionsProps) {
  const texts = useTexts();
  const { blobs } = useSession();
  const { name } = named;
  const [showsChanging, setShowsChanging] = useState(false);
  const changedPath = showsChanging ? path : '';
  const list = useList<PathChange<NamedTree>>(
    async function* (signal) {
      const all = (await blobs.namedTrees()).versions(name, { signal });
      yield* changedPath === '' ? all : changingVersions(treeSource(blobs, signal), all, changedPath);
    },
    [blobs, name, changedPath],
  );
  return (
    <Versions
      title={file === undefined ? texts.trees.versions : texts.trees.history}
      list={list}
      filter={
        path !== '' && (
          <label class="check">
            <input type="checkbox" checked={showsChanging} onChange={() => setShowsChanging(!showsChanging)} />{' '}
            {texts.trees.onlyChanging}
          </label>
        )
      }
      versionOf={({ version, storedAt, writer, message, atOrBefore }) => ({
        writer: atOrBefore ? texts.trees.atOrBefore : writer && describeWriter(writer),
        message,
        number: version,
        time: storedAt,
        href: hrefTo('tree', name, `${version}`, ...path.split('/')),
        isShown: version === named.version,
      })}
      details={(tree, index) => {
        if (file !== undefined)
          return <FileInVersion tree={tree} path={path} shown={file} shownVersion={named.version} />;
        const older = list.items[index + 1];
        return (
          older && (
            <a href={hrefTo('changes', name, `${older.version}`, `${tree.version}`)}>
              {texts.trees.changes}
              <span class="hidden"> {texts.files.versionNumber(tree.version)}</span>
            </a>
          )
        );
      }}
    />
  );
}

interface FileInVersionProps {
  readonly tree: NamedTree;
  readonly path: string;
  readonly shown: FileItem;
  readonly shownVersion: number;
}

/** Shows the selected file as of another version. */
function FileInVersion({ tree, path, shown, shownVersion }: FileInVersionProps) {
  const texts = useTexts();
  const format = useFormat();
  const session = useSession();
  const [found, setFound] = useState<FileItem | 'none'>();
  useEffect(() => {
    let isUnmounted = false;
    const lookUp = async () => {
      const place = await (await session.blobs.tree(tree.tree)).find(path);
      if (!isUnmounted) setFound(place?.kind === 'file' ? place : 'none');
    };
    // If the lookup fails, leave the entry blank. The version can still be opened.
    lookUp().catch(() => {});
    return () => {
      isUnmounted = true;
    };
  }, [tree, path]);
  if (found === undefined) return null;
  if (found === 'none') return <span class="quiet">–</span>;
  const versions = [tree.version, shownVersion].sort((a, b) => a - b).map(String);
  const isSame = hashesEqual(found.digest.hash, shown.digest.hash);
  return (
    <>
      <span class="quiet">{isSame ? texts.trees.same : format.bytes(found.digest.size)}</span>
      <span class="actions">
        {!isSame && (
          <a href={hrefTo('changes', tree.name, ...versions, ...path.split('/'))}>
            {texts.diff.compare}
            <span class="hidden"> {texts.files.versionNumber(tree.version)}</span>
          </a>
        )}
        <button
          type="button"
          class="link"
          onClick={() => attempt(() => saveContent(session, blobContent(session, found.digest, path)))}
        >
          {texts.download}
          <span class="hidden"> {texts.files.versionNumber(tree.version)}</span>
        </button>
      </span>
    </>
  );
}
