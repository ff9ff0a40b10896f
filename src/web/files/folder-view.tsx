// Lists a folder. The server's namespace is flat; folders are name prefixes that end in a slash.

import { useState } from 'preact/hooks';
import { parseTime } from '../../base/clock.js';
import type { FileEntry } from '../../client/browser.js';
import { Icon } from '../components/icon.js';
import { type Column, Listing } from '../components/listing.js';
import { PageHead } from '../components/page-head.js';
import { SearchField } from '../components/search-field.js';
import { Time } from '../components/time.js';
import { useCell } from '../state/cell.js';
import { useList } from '../state/list.js';
import { useTexts } from '../state/preferences.js';
import { hrefTo } from '../state/route.js';
import { type Session, useSession } from '../state/session.js';
import { useFormat } from '../state/use-format.js';
import { ChooseFiles } from '../uploads/choose-files.js';
import { DropTarget } from '../uploads/drop-target.js';
import { filesRevision, forgetInterrupted, interrupted } from '../uploads/uploads.js';
import { DeleteFolder } from './delete-folder.js';
import { foldersAbove, lastName } from './folders.js';

type Entry = FileEntry | { readonly folder_name: string };

/** `folder` is empty or ends in a slash. */
export function FolderView({ folder }: { readonly folder: string }) {
  const texts = useTexts();
  const session = useSession();
  const [start, setStart] = useState('');
  const revision = useCell(filesRevision);
  const list = useList(() => entriesBelow(session, folder + start), [session, folder, start, revision]);
  const above = foldersAbove(folder, texts.files.root);
  const columns: readonly Column[] = [
    { name: texts.name },
    { name: texts.size, kind: 'number' },
    { name: texts.version, kind: 'minor number' },
    { name: texts.modified, kind: 'minor' },
  ];
  const mayWrite = session.may('write', folder);
  return (
    <>
      <PageHead title={folder === '' ? texts.files.root : lastName(folder)} above={above}>
        {mayWrite && <ChooseFiles folder={folder} />}
      </PageHead>
      <InterruptedUpload />
      {(list.isLoading || list.items.length > 0 || start !== '') && (
        <div class="tools">
          <SearchField label={texts.files.find} onSearch={setStart} />
          {folder !== '' && list.items.length > 0 && session.may('delete', folder) && <DeleteFolder folder={folder} />}
        </div>
      )}
      <Listing
        list={list}
        label={folder || texts.files.root}
        columns={columns}
        keyOf={nameOf}
        row={(entry) => <Row entry={entry} folder={folder} />}
        empty={
          <>
            <h2>{start === '' ? texts.files.empty : texts.files.nothingFound}</h2>
            <p>{start === '' ? texts.files.emptyAdvice : texts.files.nothingFoundAdvice}</p>
          </>
        }
      />
      {mayWrite && <DropTarget folder={folder} />}
    </>
  );
}

function Row({ entry, folder }: { readonly entry: Entry; readonly folder: string }) {
  const format = useFormat();
  const name = nameOf(entry).slice(folder.length) || nameOf(entry);
  if ('folder_name' in entry) {
    return (
      <td colSpan={4}>
        <a class="entry" href={hrefTo('files', entry.folder_name)}>
          <Icon name="folder" />
          {name.replace(/(.)\/$/, '$1')}
        </a>
      </td>
    );
  }
  return (
    <>
      <td>
        <a class="entry" href={hrefTo('file', entry.file_id)}>
          <Icon name="file" />
          {name}
        </a>
      </td>
      <td class="number">{format.bytes(entry.file_size)}</td>
      <td class="minor number">{entry.version}</td>
      <td class="minor">
        <Time at={parseTime(entry.modified_at)} />
      </td>
    </>
  );
}

async function* entriesBelow({ files, namespaces }: Session, prefix: string): AsyncGenerator<Entry> {
  const leading = new Set(foldersTowards(namespaces, prefix));
  let after: string | undefined;
  for (let isMore = true; isMore; ) {
    const { entries, more } = await files.folder({ prefix, after, pageSize: 100 });
    for (const entry of entries) leading.delete(nameOf(entry));
    yield* entries;
    after = entries.length > 0 ? nameOf(entries.at(-1)!) : undefined;
    isMore = more;
  }
  for (const name of leading) yield { folder_name: name };
}

/** The folders that lead to the account's namespaces. They are shown even while empty, or the account could not upload. */
function foldersTowards(namespaces: readonly string[], prefix: string): string[] {
  const below = namespaces
    .map((namespace) => `${namespace}/`)
    .filter((path) => path.startsWith(prefix) && path !== prefix);
  return below.map((path) => path.slice(0, path.indexOf('/', prefix.length) + 1));
}

function nameOf(entry: Entry): string {
  return 'folder_name' in entry ? entry.folder_name : entry.file_name;
}

/** Reports an upload that closing the tab interrupted. The browser cannot reopen files, so the user must reselect them. */
function InterruptedUpload() {
  const texts = useTexts();
  const left = useCell(interrupted);
  if (left === undefined) return null;
  return (
    <div class="notice" role="status">
      <p>
        <strong>{texts.sentence(texts.uploads.interrupted(left.count, left.folder))}</strong>
        {texts.uploads.interruptedAdvice}
      </p>
      <button type="button" class="link" onClick={forgetInterrupted}>
        {texts.uploads.forget}
      </button>
    </div>
  );
}
