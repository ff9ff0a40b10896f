// The differences between two versions of a file.

import { Failure } from '../components/failure.js';
import { PageHead } from '../components/page-head.js';
import { versionContent } from '../content/content.js';
import { TextDiff } from '../content/text-diff.js';
import { useLoaded } from '../state/loaded.js';
import { useTexts } from '../state/preferences.js';
import { hrefTo } from '../state/route.js';
import { useSession } from '../state/session.js';
import { foldersAbove, lastName } from './folders.js';

export interface FileDiffViewProps {
  readonly fileId: string;
  readonly from: string;
  readonly to: string;
}

export function FileDiffView({ fileId, from, to }: FileDiffViewProps) {
  const texts = useTexts();
  const session = useSession();
  const open = async (version: string) =>
    versionContent(session, await session.files.info(fileId, { version: Number(version) }));
  const { value, error, reload } = useLoaded(() => Promise.all([open(from), open(to)]), [session, fileId, from, to]);
  if (error) return <Failure error={error} onRetry={reload} />;
  if (value === undefined) return <p class="quiet waiting">{texts.loading}</p>;
  const [before, after] = value;
  const name = lastName(after.name);
  const above = [...foldersAbove(after.name, texts.files.root), { name, href: hrefTo('file', fileId) }];
  return (
    <>
      <PageHead title={texts.trees.changesTitle(name, from, to)} above={above} />
      <TextDiff before={before} after={after} />
    </>
  );
}
