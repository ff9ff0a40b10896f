// Lists the named trees with their latest versions.

import { Icon } from '../components/icon.js';
import { type Column, Listing } from '../components/listing.js';
import { PageHead } from '../components/page-head.js';
import { Time } from '../components/time.js';
import { useList } from '../state/list.js';
import { useTexts } from '../state/preferences.js';
import { hrefTo } from '../state/route.js';
import { serverUrl, useSession } from '../state/session.js';
import { useFormat } from '../state/use-format.js';

export function TreesView() {
  const texts = useTexts();
  const format = useFormat();
  const { blobs } = useSession();
  const list = useList(
    async function* (signal) {
      yield* (await blobs.namedTrees()).list({ signal });
    },
    [blobs],
  );
  const columns: readonly Column[] = [
    { name: texts.name },
    { name: texts.trees.entries, kind: 'minor number' },
    { name: texts.size, kind: 'number' },
    { name: texts.version, kind: 'minor number' },
    { name: texts.trees.from, kind: 'minor' },
    { name: texts.stored, kind: 'minor' },
  ];
  return (
    <>
      <PageHead title={texts.sections.trees} />
      <Listing
        list={list}
        label={texts.sections.trees}
        columns={columns}
        keyOf={({ name }) => name}
        row={(tree) => (
          <>
            <td>
              <a class="entry" href={hrefTo('tree', tree.name)}>
                <Icon name="tree" />
                {tree.name}
              </a>
            </td>
            <td class="minor number">{format.number(tree.itemCount)}</td>
            <td class="number">{format.bytes(tree.fileBytes)}</td>
            <td class="minor number">{tree.version}</td>
            <td class="minor">{tree.host}</td>
            <td class="minor">
              <Time at={tree.storedAt} />
            </td>
          </>
        )}
        empty={
          <>
            <h2>{texts.trees.empty}</h2>
            <p>{texts.trees.emptyAdvice}</p>
            <pre>cairn sync DIRECTORY --name NAME --server {serverUrl.replace(/\/$/, '')}</pre>
          </>
        }
      />
    </>
  );
}
