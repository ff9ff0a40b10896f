// Details of one file: preview, properties and versions.

import { useState } from 'preact/hooks';
import { parseTime } from '../../base/clock.js';
import type { FileDetails } from '../../client/browser.js';
import { Neighbours } from '../browser/neighbours.js';
import { DigestText } from '../components/digest.js';
import { Fact, Facts } from '../components/facts.js';
import { Failure } from '../components/failure.js';
import { PageHead } from '../components/page-head.js';
import { ShareLink } from '../components/share-link.js';
import { Time } from '../components/time.js';
import { versionContent } from '../content/content.js';
import { saveContent } from '../content/content-url.js';
import { Viewer } from '../content/viewer.js';
import { confirmAction } from '../state/confirmations.js';
import { useLoaded } from '../state/loaded.js';
import { attempt } from '../state/notice.js';
import { useTexts } from '../state/preferences.js';
import { goTo, hrefTo } from '../state/route.js';
import { useSession } from '../state/session.js';
import { useFormat } from '../state/use-format.js';
import { deleteUnlessNewer } from './delete-unless-newer.js';
import { FileVersions } from './file-versions.js';
import { folderOf, foldersAbove, lastName } from './folders.js';
import { Rename } from './rename.js';

/** The server may have to read a file to compute its digest. For a larger file, the user has to request that. */
const hashedBytesMax = 64 * 2 ** 20;

export interface FileViewProps {
  readonly fileId: string;
  /** Undefined selects the latest version. */
  readonly version: number | undefined;
}

export function FileView({ fileId, version }: FileViewProps) {
  const texts = useTexts();
  const session = useSession();
  const { files } = session;
  const { value: info, error, reload } = useLoaded(() => files.info(fileId, { version }), [session, fileId, version]);
  if (error) return <Failure error={error} onRetry={reload} />;
  if (info === undefined) return <p class="quiet waiting">{texts.loading}</p>;
  const name = info.file_name;
  const content = versionContent(session, info);
  const remove = async () => {
    for (let preface = ''; ; preface = texts.sentence(texts.files.changedSince)) {
      const { total, versions } = await files.versions(fileId, { pageSize: 1 });
      const latest = versions[0]!;
      const title = texts.files.deleteTitle(lastName(latest.file_name));
      const text = preface + texts.files.deleteText(total);
      if (!(await confirmAction({ title, text, action: texts.delete }))) return;
      if (await deleteUnlessNewer(files, latest)) return goTo('files', folderOf(name));
    }
  };
  const showNewest = () => {
    goTo('file', fileId);
    reload();
  };
  return (
    <>
      <PageHead title={lastName(name)} above={foldersAbove(name, texts.files.root)}>
        <Neighbours id={fileId} href={hrefTo('file', fileId)} />
        {session.may('delete', name) && session.may('write', name) && (
          <Rename name={name} fileId={fileId} onRenamed={reload} />
        )}
        {session.may('delete', name) && (
          <button type="button" class="danger" onClick={() => attempt(remove)}>
            {texts.delete}
          </button>
        )}
        <ShareLink target={{ file: fileId, version: info.version }} />
        <button type="button" class="primary" onClick={() => attempt(() => saveContent(session, content))}>
          {texts.download}
        </button>
      </PageHead>
      <div class="split">
        <div>
          <Viewer content={content} />
        </div>
        <div class="side">
          <FileFacts info={info} />
          <FileVersions key={name} shown={info} onRestored={showNewest} />
        </div>
      </div>
    </>
  );
}

function FileFacts({ info }: { readonly info: FileDetails }) {
  const texts = useTexts();
  const format = useFormat();
  return (
    <Facts>
      <Fact name={texts.size}>{format.bytes(info.file_size)}</Fact>
      <Fact name={texts.version}>{format.number(info.version)}</Fact>
      <Fact name={texts.stored}>
        <Time at={parseTime(info.modified_at)} />
      </Fact>
      <Fact name={texts.files.firstStored}>
        <Time at={parseTime(info.created_at)} />
      </Fact>
      <Fact name={texts.files.type}>
        {info.content_type === 'application/octet-stream' ? undefined : (info.content_type ?? undefined)}
      </Fact>
      <Fact name="BLAKE3">
        <ContentDigest key={info.version} info={info} />
      </Fact>
      <Fact name={texts.files.manifest}>{info.manifest && <DigestText digest={info.manifest} />}</Fact>
      {Object.entries(info.s3_headers ?? {}).map(([header, value]) => (
        <Fact key={header} name={header}>
          {value}
        </Fact>
      ))}
    </Facts>
  );
}

function ContentDigest({ info: { file_id: id, version, file_size: size } }: { readonly info: FileDetails }) {
  const texts = useTexts();
  const { files } = useSession();
  const [isWanted, setWanted] = useState(size <= hashedBytesMax);
  const { value, error } = useLoaded(
    async (signal) => (isWanted ? files.digest(id, { version, signal }) : undefined),
    [isWanted],
  );
  if (value !== undefined) return <DigestText digest={value} />;
  if (isWanted) return <span class="quiet">{error?.message ?? texts.loading}</span>;
  return (
    <button type="button" class="link" onClick={() => setWanted(true)}>
      {texts.files.calculate}
    </button>
  );
}
