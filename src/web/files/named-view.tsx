// Redirects from a name to the view of its file or folder. The links in a Markdown file lead here.

import { Failure } from '../components/failure.js';
import { useLoaded } from '../state/loaded.js';
import { useTexts } from '../state/preferences.js';
import { hrefTo } from '../state/route.js';
import { useSession } from '../state/session.js';
import { asFolder } from './folders.js';

export function NamedView({ name }: { readonly name: string }) {
  const texts = useTexts();
  const { files } = useSession();
  const { error, reload } = useLoaded(
    async (signal) => {
      const file = await files.find(name);
      if (!signal.aborted) location.replace(file ? hrefTo('file', file.file_id) : hrefTo('files', asFolder(name)));
    },
    [files, name],
  );
  return error ? <Failure error={error} onRetry={reload} /> : <p class="quiet waiting">{texts.loading}</p>;
}
