// The start view: health, the size of the store, and this server's recent activity.

import { useState } from 'preact/hooks';
import { protocolLimits } from '../../base/limits/protocol.js';
import { type History, hitRate, sumOf } from '../../base/monitoring/history.js';
import { HealthSummary } from '../cluster/health-summary.js';
import { Choice } from '../components/choice.js';
import { Failure } from '../components/failure.js';
import { PageHead } from '../components/page-head.js';
import { Tile } from '../components/tiles.js';
import { useLoaded } from '../state/loaded.js';
import { useTexts } from '../state/preferences.js';
import { hrefTo } from '../state/route.js';
import { useSession } from '../state/session.js';
import { useFormat } from '../state/use-format.js';
import { useHistory } from '../state/use-history.js';
import { StorageTiles } from '../store/storage-tiles.js';
import { HistoryCharts } from './history-charts.js';

const healthPollMilliseconds = 5000;
const periodsMinutes = [15, 60, 360, protocolLimits.historyMinutesMax];

export function OverviewView() {
  const texts = useTexts();
  const format = useFormat();
  const { blobs, may } = useSession();
  const [minutes, setMinutes] = useState<number>(protocolLimits.historyMinutesMax);
  const health = useLoaded(async (signal) => (await blobs.cluster()).info(signal), [blobs], healthPollMilliseconds);
  const { value: history, error = health.error, reload } = useHistory(minutes);
  const retry = () => {
    health.reload();
    reload();
  };
  return (
    <>
      <PageHead title={texts.sections.overview}>
        <Choice
          label={texts.overview.period}
          value={`${minutes}`}
          options={periodsMinutes.map((each) => [`${each}`, texts.overview.last(each)])}
          onChoose={(value) => setMinutes(Number(value))}
        />
      </PageHead>
      {error && <Failure error={error} onRetry={retry} />}
      {/* A server that no longer responds must not look healthy. */}
      {health.value && !health.error && <HealthSummary info={health.value} />}
      {!history && !error && <p class="quiet waiting">{texts.loading}</p>}
      {history?.usage?.blobs === 0 && may('write') && (
        <p class="first-steps card">
          <strong>{texts.blobs.empty}</strong>
          <a href={hrefTo('files')}>{texts.overview.addFiles}</a>
          <a href={hrefTo('docs', 'guides', 'build-tools.md')}>{texts.cache.connect}</a>
        </p>
      )}
      {history && (
        <>
          <StorageTiles history={history}>
            <HitRateTile history={history} />
          </StorageTiles>
          <section>
            <h2>
              {texts.overview.activity(history.nodeId)}{' '}
              <span class="quiet">{texts.overview.since(format.time(history.samples[0]!.start))}</span>
            </h2>
            {(health.value?.totalNodes ?? 0) > 1 && (
              <p class="caption">
                {texts.overview.oneNode} <a href={hrefTo('cluster')}>{texts.overview.otherNodes}</a>
              </p>
            )}
            <HistoryCharts history={history} />
          </section>
        </>
      )}
    </>
  );
}

/** The hit rate of cache keys, or that of blobs on a cache that no build tool has used. */
function HitRateTile({ history }: { readonly history: History }) {
  const { overview: texts } = useTexts();
  const format = useFormat();
  const { keyHits, keyMisses, blobHits, blobMisses } = sumOf(history.samples);
  const ofKeys = hitRate(keyHits, keyMisses);
  if (ofKeys === undefined && history.limitBytes === undefined) return null;
  const rate = ofKeys ?? hitRate(blobHits, blobMisses);
  const basis = ofKeys === undefined ? texts.ofBlobs(blobHits + blobMisses) : texts.ofKeys(keyHits + keyMisses);
  return (
    <Tile name={texts.hitRate} value={rate === undefined ? undefined : format.percent(rate)}>
      {rate === undefined ? texts.noLookups : basis}
    </Tile>
  );
}
