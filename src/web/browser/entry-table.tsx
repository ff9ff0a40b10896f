// A folder's entries as a table with sortable columns. A column that no entry has a value for is left out.

import { useMemo } from 'preact/hooks';
import { type Column, Table } from '../components/listing.js';
import { Time } from '../components/time.js';
import type { ListPlace } from '../components/virtual-rows.js';
import { useTexts } from '../state/preferences.js';
import { useFormat } from '../state/use-format.js';
import { EntryIcon } from './entry-icon.js';
import { EntryName, labelOf } from './entry-name.js';
import type { Entry, Folder } from './folder.js';
import { SelectEntry, type Selection } from './selection.js';
import type { Order } from './sort-entries.js';

export interface EntryTableProps {
  readonly folder: Folder;
  readonly entries: readonly Entry[];
  readonly selection: Selection;
  readonly returnTo: ListPlace | undefined;
  readonly order: Order;
  readonly onOrder: (order: Order) => void;
}

export function EntryTable({ folder, entries, selection, returnTo, order, onOrder }: EntryTableProps) {
  const texts = useTexts();
  const format = useFormat();
  const hasVersions = useMemo(() => entries.some(({ version }) => version !== undefined), [entries]);
  const hasTimes = useMemo(() => entries.some(({ modifiedAt }) => modifiedAt !== undefined), [entries]);
  const column = (by: Order['by'], name: string, kind?: Column['kind']): Column => ({
    name,
    kind,
    sorted: order.by !== by ? undefined : order.isDescending ? 'descending' : 'ascending',
    onSort: () => onOrder({ by, isDescending: order.by === by ? !order.isDescending : by !== 'name' }),
  });
  const columns = [
    column('name', texts.name),
    column('size', texts.size, 'number'),
    ...(hasVersions ? [column('version', texts.version, 'minor number')] : []),
    ...(hasTimes ? [column('modifiedAt', texts.modified, 'minor')] : []),
  ];
  const row = (entry: Entry) => (
    <>
      <td>
        <div class="selectable">
          <SelectEntry entry={entry} selection={selection} />
          <a class="entry" href={folder.hrefOf(entry)} title={entry.name} aria-label={labelOf(entry)}>
            <EntryIcon entry={entry} />
            <EntryName entry={entry} />
          </a>
        </div>
      </td>
      <td class="number">{entry.size !== undefined && format.bytes(entry.size)}</td>
      {hasVersions && <td class="minor number">{entry.version}</td>}
      {hasTimes && <td class="minor">{entry.modifiedAt !== undefined && <Time at={entry.modifiedAt} />}</td>}
    </>
  );
  return <Table items={entries} label={folder.name} columns={columns} keyOf={({ id }) => id} {...{ row, returnTo }} />;
}
