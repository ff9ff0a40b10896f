// The store section: totals, scrubbing status, usage by name, and pins.

import { Fact, Facts } from '../components/facts.js';
import { Failure } from '../components/failure.js';
import { PageHead } from '../components/page-head.js';
import { Time } from '../components/time.js';
import { useLoaded } from '../state/loaded.js';
import { useTexts } from '../state/preferences.js';
import { useSession } from '../state/session.js';
import { useFormat } from '../state/use-format.js';
import { DamagedBlobs } from './damaged-blobs.js';
import { NameCosts } from './name-costs.js';
import { Pins } from './pins.js';

const pollMilliseconds = 5000;

export function StoreView() {
  const texts = useTexts();
  const format = useFormat();
  const { blobs, may } = useSession();
  const { value, error, reload } = useLoaded(
    async (signal) => {
      if (!may('read')) return { usage: undefined, scrub: undefined };
      // Not every server reports a scrubbing status.
      const scrubState = (await blobs.scrub()).state({ signal }).catch(() => undefined);
      return { usage: await blobs.usage({ signal }), scrub: await scrubState };
    },
    [blobs],
    pollMilliseconds,
  );
  const { usage, scrub } = value ?? {};
  const storedBytes = usage?.storedBytes ?? usage?.bytes;
  const checked =
    scrub &&
    (scrub.checkedSince === undefined ? (
      texts.store.checkedPart(scrub.checkedPercent)
    ) : (
      <>
        {texts.store.checkedAll} <Time at={scrub.checkedSince} />
      </>
    ));
  return (
    <>
      <PageHead title={texts.sections.store} />
      {error && <Failure error={error} onRetry={reload} />}
      {usage && (
        <Facts>
          <Fact name={texts.store.blobs}>{format.number(usage.blobs)}</Fact>
          <Fact name={texts.store.bytes}>{usage.bytes === undefined ? undefined : format.bytes(usage.bytes)}</Fact>
          <Fact name={texts.store.storedBytes}>
            {storedBytes === undefined ? undefined : format.bytes(storedBytes)}
          </Fact>
          <Fact name={texts.store.checks}>{checked}</Fact>
          <Fact name={texts.store.damaged}>{scrub && format.number(scrub.damaged)}</Fact>
          <Fact name={texts.store.unreadable}>{scrub && format.number(scrub.unreadable)}</Fact>
        </Facts>
      )}
      {scrub && scrub.damaged + scrub.unreadable > 0 && <DamagedBlobs />}
      <NameCosts />
      <Pins />
    </>
  );
}
