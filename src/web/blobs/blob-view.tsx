// Details of one blob: its content and what references it.

import { toDigest } from '../../base/digest.js';
import { CairnError, formatHash, parseHash } from '../../client/browser.js';
import { DigestText } from '../components/digest.js';
import { Fact, Facts } from '../components/facts.js';
import { Failure } from '../components/failure.js';
import { PageHead } from '../components/page-head.js';
import { ShareLink } from '../components/share-link.js';
import { Time } from '../components/time.js';
import { blobContent } from '../content/content.js';
import { saveContent } from '../content/content-url.js';
import { Viewer } from '../content/viewer.js';
import { confirmAction } from '../state/confirmations.js';
import { useLoaded } from '../state/loaded.js';
import { attempt } from '../state/notice.js';
import { useTexts } from '../state/preferences.js';
import { goTo, hrefTo } from '../state/route.js';
import { useSession } from '../state/session.js';
import { useFormat } from '../state/use-format.js';

/** `text` comes from the URL and may not be a valid digest. */
export function BlobView({ text }: { readonly text: string }) {
  const texts = useTexts();
  const format = useFormat();
  const session = useSession();
  const { blobs } = session;
  const { value, error, reload } = useLoaded(
    async (signal) => {
      const hash = parseHash(text);
      const [[stat], reasons] = await Promise.all([
        blobs.stat([hash], { signal }),
        (await blobs.retention()).explain(hash, { signal }),
      ]);
      if (stat === undefined) throw new CairnError('not_found', formatHash(hash));
      return { stat, reasons, digest: toDigest(hash, stat.size) };
    },
    [blobs, text],
  );
  const above = [{ name: texts.sections.blobs, href: hrefTo('blobs') }];
  if (value === undefined) {
    return (
      <>
        <PageHead title={texts.blobs.title} above={above} />
        {error ? <Failure error={error} onRetry={reload} /> : <p class="quiet waiting">{texts.loading}</p>}
      </>
    );
  }
  const { stat, reasons, digest } = value;
  const name = formatHash(digest.hash);
  const content = blobContent(session, digest, name.replace('blake3:', ''));
  const remove = async () => {
    const isConfirmed = await confirmAction({
      title: texts.blobs.deleteTitle,
      text: texts.blobs.deleteText,
      action: texts.delete,
    });
    if (!isConfirmed) return;
    await blobs.delete([digest.hash]);
    goTo('blobs');
  };
  const keptBy =
    texts.blobs.referencedBy(reasons.neededBy, reasons.root) ||
    (reasons.kept ? texts.blobs.keptAlone : texts.blobs.keptByNothing);
  return (
    <>
      <PageHead title={`${content.name.slice(0, 12)}…`} above={above}>
        {session.may('delete') && (
          <button type="button" class="danger" onClick={() => attempt(remove)}>
            {texts.delete}
          </button>
        )}
        <ShareLink target={{ blob: digest.hash }} />
        <button type="button" class="primary" onClick={() => attempt(() => saveContent(session, content))}>
          {texts.download}
        </button>
      </PageHead>
      <Viewer content={content} />
      <Facts>
        <Fact name={texts.digest}>
          <DigestText digest={name} />
        </Fact>
        <Fact name={texts.size}>{format.bytes(stat.size)}</Fact>
        <Fact name={texts.blobs.checkedSince}>
          {stat.checkedSince ? <Time at={stat.checkedSince} /> : texts.blobs.notChecked}
        </Fact>
        <Fact name={texts.blobs.keptBy}>{keptBy}</Fact>
        <Fact name={texts.blobs.keptUntil}>
          {reasons.keptUntilMs > 0n ? <Time at={Number(reasons.keptUntilMs)} /> : undefined}
        </Fact>
      </Facts>
    </>
  );
}
