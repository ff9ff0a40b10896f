// The icon for an entry's type.

import { Icon, type IconName } from '../components/icon.js';
import { type ContentKind, kindOf } from '../content/content-kind.js';
import type { Entry } from './folder.js';

const icons: Readonly<Record<ContentKind | 'folder' | 'symlink', IconName>> = {
  folder: 'folder',
  symlink: 'link',
  image: 'image',
  audio: 'audio',
  video: 'video',
  text: 'text',
  markdown: 'text',
  table: 'text',
  pdf: 'text',
  unknown: 'file',
};

export function EntryIcon({ entry }: { readonly entry: Entry }) {
  return <Icon name={icons[entry.kind === 'file' ? kindOf(entry) : entry.kind]} />;
}
