// The store section: totals, scrubbing status, usage by name, and pins.

import { Failure } from '../components/failure.js';
import { PageHead } from '../components/page-head.js';
import { Tile } from '../components/tiles.js';
import { Time } from '../components/time.js';
import { useLoaded } from '../state/loaded.js';
import { useTexts } from '../state/preferences.js';
import { hrefTo } from '../state/route.js';
import { useSession } from '../state/session.js';
import { useFormat } from '../state/use-format.js';
import { useHistory } from '../state/use-history.js';
import { DamagedBlobs } from './damaged-blobs.js';
import { NameCosts } from './name-costs.js';
import { Pins } from './pins.js';
import { StorageTiles } from './storage-tiles.js';

const pollMilliseconds = 5000;

export function StoreView() {
  const texts = useTexts();
  const format = useFormat();
  const { blobs, may } = useSession();
  const { value: history, error, reload } = useHistory(1);
  // Not every server reports a scrubbing status.
  const { value: scrub } = useLoaded(
    async (signal) => (may('read') ? (await blobs.scrub()).state({ signal }) : undefined),
    [blobs],
    pollMilliseconds,
  );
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
      {history && (
        <StorageTiles history={history}>
          {scrub && (
            <Tile name={texts.store.damagedOrUnreadable} value={format.number(scrub.damaged + scrub.unreadable)}>
              {checked}
            </Tile>
          )}
        </StorageTiles>
      )}
      {history && (
        <p class="caption">
          {texts.store.sizesMeaning} <a href={hrefTo('docs', 'operating', 'space.md')}>{texts.store.aboutSavings}</a>
        </p>
      )}
      {scrub && scrub.damaged + scrub.unreadable > 0 && <DamagedBlobs />}
      <NameCosts />
      <Pins />
    </>
  );
}
