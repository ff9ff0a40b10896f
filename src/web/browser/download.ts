// Downloads a folder or some of its entries: one file as itself, and anything else as a tar archive.

import { CairnError } from '../../client/browser.js';
import { saveContent } from '../content/content-url.js';
import type { Session } from '../state/session.js';
import type { Texts } from '../text/english.js';
import type { Entry, Folder } from './folder.js';

/** Proxies commonly refuse a request line above 8 KiB. */
const pathCharactersMax = 7500;

export function downloadFolder(session: Session, { archivePath, name }: Folder): Promise<void> {
  return saveContent(session, { path: archivePath, name: `${name}.tar` });
}

export async function downloadEntries(
  session: Session,
  folder: Folder,
  entries: readonly Entry[],
  texts: Texts,
): Promise<void> {
  const single = entries.length === 1 ? entries[0] : undefined;
  if (single?.kind === 'file') return saveContent(session, await folder.open(single));
  const path = folder.archivePath + entries.map(({ name }) => `&only=${encodeURIComponent(name)}`).join('');
  if (path.length > pathCharactersMax) throw new CairnError('too_large', texts.browser.tooManySelected);
  return saveContent(session, { path, name: `${(single ?? folder).name}.tar` });
}
