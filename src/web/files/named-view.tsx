// Redirects from a name to the view of its file or folder. The links in a Markdown file lead here.

import { CairnError } from '../../base/errors.js';
import { Failure } from '../components/failure.js';
import { PageHead } from '../components/page-head.js';
import { useLoaded } from '../state/loaded.js';
import { useTexts } from '../state/preferences.js';
import { hrefTo } from '../state/route.js';
import { useSession } from '../state/session.js';
import { asFolder, foldersAbove, lastName } from './folders.js';

export function NamedView({ name }: { readonly name: string }) {
  const texts = useTexts();
  const { files } = useSession();
  const { error, reload } = useLoaded(
    async (signal) => {
      const file = await files.find(name);
      const prefix = asFolder(name);
      if (!file && prefix !== '' && (await files.folder({ prefix, pageSize: 1 })).entries.length === 0) {
        throw new CairnError('not_found', texts.files.noSuchName(name));
      }
      if (!signal.aborted) location.replace(file ? hrefTo('file', file.file_id) : hrefTo('files', prefix));
    },
    [files, name],
  );
  if (!error) return <p class="quiet waiting">{texts.loading}</p>;
  return (
    <>
      <PageHead title={lastName(name)} above={foldersAbove(name, texts.files.root)} />
      <Failure error={error} onRetry={reload} />
    </>
  );
}
