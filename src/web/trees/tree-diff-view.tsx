// The differences in one file between two versions of a named tree.

import { Failure } from '../components/failure.js';
import { PageHead } from '../components/page-head.js';
import { blobContent } from '../content/content.js';
import { TextDiff } from '../content/text-diff.js';
import { useLoaded } from '../state/loaded.js';
import { useTexts } from '../state/preferences.js';
import { hrefTo } from '../state/route.js';
import { useSession } from '../state/session.js';
import type { ChangesViewProps } from './changes-view.js';
import { openVersion } from './tree-folder.js';

export function TreeDiffView({ name, from, to, path }: ChangesViewProps & { readonly path: string }) {
  const texts = useTexts();
  const session = useSession();
  const open = async (version: string, signal: AbortSignal) => {
    const found = await (await openVersion(session, `${name}@${version}`, signal)).tree.find(path);
    return found?.kind === 'file' ? blobContent(session, found.digest, path) : undefined;
  };
  const { value, error, reload } = useLoaded(
    (signal) => Promise.all([open(from, signal), open(to, signal)]),
    [session, name, from, to, path],
  );
  if (error) return <Failure error={error} onRetry={reload} />;
  if (value === undefined) return <p class="quiet waiting">{texts.loading}</p>;
  const [before, after] = value;
  const above = [
    { name: texts.sections.trees, href: hrefTo('trees') },
    { name, href: hrefTo('tree', name, to) },
    { name: texts.trees.changes, href: hrefTo('changes', name, from, to) },
  ];
  return (
    <>
      <PageHead title={texts.trees.changesTitle(path, from, to)} above={above}>
        <a href={hrefTo('tree', name, to, ...path.split('/'))}>{texts.diff.viewFile}</a>
      </PageHead>
      {before && after ? <TextDiff before={before} after={after} /> : <p class="empty">{texts.trees.missing}</p>}
    </>
  );
}
