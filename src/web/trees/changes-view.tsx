// The differences between two versions of a named tree.

import type { TreeChange } from '../../format/tree/diff-trees.js';
import { Listing } from '../components/listing.js';
import { PageHead } from '../components/page-head.js';
import { useList } from '../state/list.js';
import { useTexts } from '../state/preferences.js';
import { hrefTo } from '../state/route.js';
import { useSession } from '../state/session.js';
import { useFormat } from '../state/use-format.js';

export interface ChangesViewProps {
  readonly name: string;
  readonly from: string;
  readonly to: string;
}

export function ChangesView({ name, from, to }: ChangesViewProps) {
  const texts = useTexts();
  const { blobs } = useSession();
  const list = useList(
    async function* (signal) {
      const names = await blobs.namedTrees();
      const [before, after] = await Promise.all([names.find(`${name}@${from}`), names.find(`${name}@${to}`)]);
      yield* (await blobs.tree(after.tree, { signal })).changesSince(before.tree, { signal });
    },
    [blobs, name, from, to],
  );
  const title = texts.trees.changesTitle(name, from, to);
  return (
    <>
      <PageHead
        title={title}
        above={[
          { name: texts.sections.trees, href: hrefTo('trees') },
          { name, href: hrefTo('tree', name, to) },
        ]}
      />
      <Listing
        list={list}
        label={title}
        columns={[{ name: texts.name }, { name: texts.kind }, { name: texts.size, kind: 'number' }]}
        keyOf={({ before, after }) => `${(after ?? before)!.path} ${before?.kind}`}
        row={(change) => <Row change={change} name={name} from={from} to={to} />}
        empty={<p>{texts.trees.noChanges}</p>}
      />
    </>
  );
}

function Row({ change: { before, after }, name, from, to }: ChangesViewProps & { readonly change: TreeChange }) {
  const texts = useTexts();
  const format = useFormat();
  const how = before === undefined ? 'added' : after === undefined ? 'deleted' : 'modified';
  const item = (after ?? before)!;
  const view =
    before?.kind === 'file' && after?.kind === 'file'
      ? ['changes', name, from, to]
      : ['tree', name, after === undefined ? from : to];
  const sizes = [before, after].map((each) => (each?.kind === 'file' ? format.bytes(each.digest.size) : undefined));
  return (
    <>
      <td>
        <a class="entry" href={hrefTo(...view, ...item.path.split('/'))}>
          {item.path}
        </a>
      </td>
      <td class={how}>{texts.trees[how]}</td>
      <td class="number">{[...new Set(sizes)].filter((size) => size !== undefined).join(' → ')}</td>
    </>
  );
}
