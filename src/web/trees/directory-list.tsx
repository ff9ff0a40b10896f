// Lists one directory of a tree.

import type { StoredTree } from '../../client/blobs/stored-tree.js';
import type { NamedTree } from '../../client/services/named-tree-client.js';
import type { TreeItem } from '../../format/tree/tree-item.js';
import { Icon } from '../components/icon.js';
import { type Column, Listing } from '../components/listing.js';
import { Time } from '../components/time.js';
import { useList } from '../state/list.js';
import { useTexts } from '../state/preferences.js';
import { hrefTo } from '../state/route.js';
import { useFormat } from '../state/use-format.js';

export interface DirectoryListProps {
  readonly named: NamedTree;
  readonly tree: StoredTree;
  readonly path: string;
}

export function DirectoryList({ named, tree, path }: DirectoryListProps) {
  const texts = useTexts();
  const list = useList(() => tree.directory(path), [tree, path]);
  const columns: readonly Column[] = [
    { name: texts.name },
    { name: texts.size, kind: 'number' },
    { name: texts.modified, kind: 'minor' },
  ];
  return (
    <Listing
      list={list}
      label={path || named.name}
      columns={columns}
      keyOf={(item) => item.path}
      row={(item) => <Row item={item} named={named} />}
      empty={<p>{texts.trees.emptyFolder}</p>}
    />
  );
}

const icons = { file: 'file', directory: 'folder', symlink: 'link' } as const;

function Row({ item, named }: { readonly item: TreeItem; readonly named: NamedTree }) {
  const texts = useTexts();
  const format = useFormat();
  const { path, kind } = item;
  return (
    <>
      <td>
        <a class="entry" href={hrefTo('tree', named.name, `${named.version}`, ...path.split('/'))}>
          <Icon name={icons[kind]} />
          {path.slice(path.lastIndexOf('/') + 1)}
        </a>
      </td>
      <td class="number">
        {item.kind === 'file' && format.bytes(item.digest.size)}
        {item.kind === 'symlink' && <span class="quiet">{texts.trees.link(item.target)}</span>}
      </td>
      <td class="minor">{item.kind === 'file' && item.modifiedAt !== undefined && <Time at={item.modifiedAt} />}</td>
    </>
  );
}
