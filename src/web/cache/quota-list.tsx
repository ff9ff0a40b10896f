// The table of quotas: how full each is, and how old the keys were that it displaced.

import type { NamespaceInfo } from '../../client/services/access-client.js';
import { Listing } from '../components/listing.js';
import { useTexts } from '../state/preferences.js';
import { hrefTo } from '../state/route.js';
import { useFormat } from '../state/use-format.js';
import { useRows } from '../state/use-rows.js';

export function QuotaList({ quotas }: { readonly quotas: readonly NamespaceInfo[] }) {
  const { cache: texts } = useTexts();
  const format = useFormat();
  const list = useRows(() => quotas, [quotas]);
  const row = ({ namespace, quotaBytes = 0, namedBytes, cacheBytes = 0, evicted }: NamespaceInfo) => {
    // The server reports the usage only to callers that may read the whole namespace.
    const usedBytes = namedBytes === undefined ? undefined : namedBytes + cacheBytes;
    return (
      <>
        <td>{namespace}</td>
        <td class="number">
          {usedBytes !== undefined && <meter max={quotaBytes} value={usedBytes} aria-hidden="true" />}
          <span class="gauge">{usedBytes === undefined ? '–' : format.bytes(usedBytes)}</span>
        </td>
        <td class="number">{format.bytes(quotaBytes)}</td>
        <td class="minor number">{usedBytes === undefined && !evicted ? '–' : format.number(evicted?.keys ?? 0)}</td>
        <td class="number">{evicted ? format.duration(evicted.ageSeconds) : '–'}</td>
      </>
    );
  };
  return (
    <section>
      <h2>{texts.quotas}</h2>
      <p class="caption">
        {quotas.length > 0 ? texts.quotasMeaning : texts.noQuotas}{' '}
        <a href={hrefTo('docs', 'operating', 'namespaces.md')}>{texts.aboutQuotas}</a>
      </p>
      <Listing
        list={list}
        label={texts.quotas}
        columns={[
          { name: texts.namespace },
          { name: texts.used, kind: 'number' },
          { name: texts.quota, kind: 'number' },
          { name: texts.evictedKeys, kind: 'minor number' },
          { name: texts.evictedAge, kind: 'number' },
        ]}
        keyOf={({ namespace }) => namespace}
        row={row}
        empty={null}
      />
    </section>
  );
}
