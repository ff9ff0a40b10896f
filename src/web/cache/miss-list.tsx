// The table of what causes the misses of each namespace, which shows whether a larger cache or quota would help.

import { hasManyUnknown, missShares } from '../../base/names/miss-cause.js';
import type { CacheNamespace } from '../../client/services/retention-client.js';
import { Listing } from '../components/listing.js';
import { useTexts } from '../state/preferences.js';
import { useFormat } from '../state/use-format.js';
import { useRows } from '../state/use-rows.js';

export function MissList({ namespaces }: { readonly namespaces: readonly CacheNamespace[] }) {
  const { cache: texts } = useTexts();
  const format = useFormat();
  const list = useRows(
    () =>
      namespaces.filter(({ misses, fallbackHits }) => misses + fallbackHits > 0).sort((a, b) => b.misses - a.misses),
    [namespaces],
  );
  const share = (fraction: number | undefined) => (fraction === undefined ? '–' : format.percent(fraction));
  const row = ({ name, misses, missCauses, fallbackHits }: CacheNamespace) => {
    const shares = missShares(missCauses);
    return (
      <>
        <td>{name}</td>
        <td class="number">{format.number(misses)}</td>
        <td class="number">{share(shares?.eviction)}</td>
        <td class="number">{share(shares?.quota)}</td>
        <td class="minor number">{share(shares && missCauses.refused / misses)}</td>
        <td class="minor number">{share(shares && missCauses.unknown / misses)}</td>
        <td class="minor number">{format.number(fallbackHits)}</td>
      </>
    );
  };
  return (
    <section>
      <h2>{texts.missCauses}</h2>
      <p class="caption">{texts.missCausesMeaning}</p>
      <Listing
        list={list}
        label={texts.missCauses}
        columns={[
          { name: texts.namespace },
          { name: texts.misses, kind: 'number' },
          { name: texts.byEviction, kind: 'number' },
          { name: texts.byQuota, kind: 'number' },
          { name: texts.byRefusal, kind: 'minor number' },
          { name: texts.byUnknown, kind: 'minor number' },
          { name: texts.fallbackHits, kind: 'minor number' },
        ]}
        keyOf={({ name }) => name}
        row={row}
        empty={<p class="caption">{texts.noMisses}</p>}
      />
      {hasManyUnknown(namespaces) && <p class="caption">{texts.unknownMeaning}</p>}
    </section>
  );
}
