// The cache section: the namespaces of build tools, their misses and quotas, and what was evicted. The server scans all keys to
// measure the namespaces, so they are not polled.

import { useState } from 'preact/hooks';
import { protocolLimits } from '../../base/limits/protocol.js';
import { hitRate } from '../../base/monitoring/history.js';
import type { CacheUsage } from '../../client/services/retention-client.js';
import { Failure } from '../components/failure.js';
import { PageHead } from '../components/page-head.js';
import { Tile, Tiles } from '../components/tiles.js';
import { useLoaded } from '../state/loaded.js';
import { useTexts } from '../state/preferences.js';
import { useSession } from '../state/session.js';
import { useFormat } from '../state/use-format.js';
import { useHistory } from '../state/use-history.js';
import { Evictions } from './evictions.js';
import { KeyLookup } from './key-lookup.js';
import { MissList } from './miss-list.js';
import { NamespaceList } from './namespace-list.js';
import { QuotaList } from './quota-list.js';

export function CacheView() {
  const texts = useTexts();
  const { blobs } = useSession();
  const history = useHistory(protocolLimits.historyMinutesMax);
  const [splitInner, setSplitInner] = useState(false);
  const { value, error, reload } = useLoaded(
    async (signal) => {
      // This call may delete keys that exceed a quota, so it comes first.
      const settings = await (await blobs.access()).namespaces({ signal });
      const usage = await (await blobs.retention()).namespaces({ signal, splitInner, measureKeyless: true });
      return { usage, quotas: settings.filter(({ quotaBytes }) => quotaBytes !== undefined) };
    },
    [blobs, splitInner],
  );
  return (
    <div class="compact">
      <PageHead title={texts.sections.cache}>
        <label class="check">
          <input type="checkbox" checked={splitInner} onChange={() => setSplitInner(!splitInner)} />{' '}
          {texts.cache.splitInner}
        </label>
        <button type="button" onClick={reload}>
          {texts.cache.refresh}
        </button>
      </PageHead>
      {error && <Failure error={error} onRetry={reload} />}
      {!value && !error && <p class="quiet waiting">{texts.cache.measuring}</p>}
      {value && (value.usage.namespaces.length > 0 || value.usage.keylessBytes !== undefined) && (
        <Totals {...value.usage} />
      )}
      {value && <NamespaceList namespaces={value.usage.namespaces} quotas={value.quotas} onCleared={reload} />}
      {value && <MissList namespaces={value.usage.namespaces} />}
      {value && <KeyLookup namespaces={value.usage.namespaces.map(({ name }) => name)} />}
      {value && <QuotaList quotas={value.quotas} />}
      {history.error && !error && <Failure error={history.error} onRetry={history.reload} />}
      {history.value && <Evictions history={history.value} />}
    </div>
  );
}

function Totals({ namespaces, totalBytes, keylessBytes, limitBytes }: CacheUsage) {
  const { cache: texts, overview, size } = useTexts();
  const format = useFormat();
  const sum = (field: 'keys' | 'hits' | 'misses') => namespaces.reduce((total, each) => total + each[field], 0);
  const rate = hitRate(sum('hits'), sum('misses'));
  return (
    <Tiles>
      <Tile name={overview.hitRate} value={rate === undefined ? undefined : format.percent(rate)}>
        {texts.sinceStart}
      </Tile>
      <Tile name={texts.keys} value={format.number(sum('keys'))}>
        {texts.inNamespaces(namespaces.filter(({ keys }) => keys > 0).length)}
      </Tile>
      <Tile name={size} value={format.bytes(totalBytes)}>
        {texts.sizeMeaning}
      </Tile>
      {keylessBytes !== undefined && (
        <Tile name={texts.keyless} value={format.bytes(keylessBytes)}>
          {texts.keylessMeaning}
        </Tile>
      )}
      {limitBytes !== undefined && (
        <Tile name={texts.limit} value={format.bytes(limitBytes)}>
          {texts.limitMeaning}
        </Tile>
      )}
    </Tiles>
  );
}
