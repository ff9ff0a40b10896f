// The table of the namespaces of cache keys, largest first. Admins can clear one.

import { useEffect, useRef, useState } from 'preact/hooks';
import { hitRate } from '../../base/monitoring/history.js';
import { hasGateway, quotaSettingsOf, tightestQuotaOf, withoutGateway } from '../../base/names/namespace.js';
import type { NamespaceInfo } from '../../client/services/access-client.js';
import type { CacheNamespace } from '../../client/services/retention-client.js';
import { Listing } from '../components/listing.js';
import { SearchField } from '../components/search-field.js';
import { confirmAction } from '../state/confirmations.js';
import { attempt, notice } from '../state/notice.js';
import { useTexts } from '../state/preferences.js';
import { hrefTo } from '../state/route.js';
import { useSession } from '../state/session.js';
import { useFormat } from '../state/use-format.js';
import { useRows } from '../state/use-rows.js';
import { countCleared } from './count-cleared.js';

/** The other rows that a confirmation names. It only counts the rest. */
const namedRowsCountMax = 8;

export interface NamespaceListProps {
  readonly namespaces: readonly CacheNamespace[];
  /** Sorted by name. */
  readonly quotas: readonly NamespaceInfo[];
  readonly onCleared: () => void;
}

export function NamespaceList({ namespaces, quotas, onCleared }: NamespaceListProps) {
  const { cache: texts, overview, size, working } = useTexts();
  const format = useFormat();
  const { blobs, may } = useSession();
  const [search, setSearch] = useState('');
  const list = useRows(
    () => namespaces.filter(({ name }) => name.toLowerCase().includes(search.toLowerCase())),
    [namespaces, search],
  );
  // Counting scans all keys. Its question must not open over another view, or after a click on another row.
  const counting = useRef<AbortController>(undefined);
  const [counted, setCounted] = useState<string>();
  useEffect(() => () => counting.current?.abort(), []);
  const clear = async ({ name }: CacheNamespace) => {
    counting.current?.abort();
    counting.current = new AbortController();
    const { signal } = counting.current;
    setCounted(name);
    const retention = await blobs.retention();
    const cleared = await countCleared(retention, name, new Set(namespaces.map((each) => each.name)), signal)
      .catch((error: unknown) => {
        if (!signal.aborted) throw error;
      })
      .finally(() => signal.aborted || setCounted(undefined));
    if (!cleared || signal.aborted) return;
    const { before, others } = cleared;
    const text = texts.clearText(cleared.count, others.slice(0, namedRowsCountMax), others.length - namedRowsCountMax);
    if (!(await confirmAction({ title: texts.clearTitle(name), text, action: texts.clear }))) return;
    notice.value = texts.clearing(name);
    // The focused row will vanish, and the notice is at the top.
    document.querySelector('main')?.focus();
    scrollTo(0, 0);
    // A failed call may have deleted some of the keys.
    const count = await retention.clearNamespace(name, { before }).finally(onCleared);
    notice.value = texts.cleared(name, count);
  };
  const row = (namespace: CacheNamespace) => {
    const { name, keys, bytes, hits, misses } = namespace;
    const rate = hitRate(hits, misses);
    // Only the row that sums the remaining namespaces has no gateway.
    const isNamespace = hasGateway(name);
    const tightest = isNamespace ? tightestQuotaOf(quotas, withoutGateway(name)) : undefined;
    const quota = tightest && quotaSettingsOf(quotas, tightest.namespace);
    return (
      <>
        <td>{name}</td>
        <td class="number">
          {rate !== undefined && <meter value={rate} aria-hidden="true" />}
          <span class="gauge">{rate === undefined ? '–' : format.percent(rate)}</span>
        </td>
        <td class="minor number">{rate === undefined ? '–' : format.number(hits + misses)}</td>
        <td class="minor number">{format.number(keys)}</td>
        <td class="number">{format.bytes(bytes)}</td>
        <td class="minor number">{quota ? texts.quotaOf(format.bytes(quota.quotaBytes!), quota.namespace) : '–'}</td>
        {may('admin') && (
          <td class="actions">
            {isNamespace && keys > 0 && (
              <button type="button" class="link" onClick={() => attempt(() => clear(namespace))}>
                {name === counted ? working : texts.clear}
                <span class="hidden"> {name}</span>
              </button>
            )}
          </td>
        )}
      </>
    );
  };
  return (
    <section>
      <header class="section-head">
        <h2>{texts.namespaces}</h2>
        {namespaces.length > 0 && <SearchField label={texts.find} onSearch={setSearch} />}
      </header>
      <Listing
        list={list}
        label={texts.namespaces}
        columns={[
          { name: texts.namespace },
          { name: overview.hitRate, kind: 'number' },
          { name: texts.lookups, kind: 'minor number' },
          { name: texts.keys, kind: 'minor number' },
          { name: size, kind: 'number' },
          { name: texts.quota, kind: 'minor number' },
          ...(may('admin') ? [{ name: texts.clear, kind: 'actions' as const }] : []),
        ]}
        keyOf={({ name }) => name}
        row={row}
        empty={
          <p class="caption">
            {namespaces.length > 0 ? texts.nothingFound : texts.empty}{' '}
            {namespaces.length === 0 && <a href={hrefTo('docs', 'guides', 'build-tools.md')}>{texts.connect}</a>}
          </p>
        }
      />
    </section>
  );
}
