// What one server has evicted for its size limit, by how long it had been unused. Blobs belong to no namespace.

import { type History, sumOf } from '../../base/monitoring/history.js';
import { useTexts } from '../state/preferences.js';
import { hrefTo } from '../state/route.js';
import { useFormat } from '../state/use-format.js';

export function Evictions({ history }: { readonly history: History }) {
  const { cache: texts, overview } = useTexts();
  const format = useFormat();
  const { samples, bounds, nodeId, limitBytes, backend } = history;
  const { evictedIdle: counts, evictedBytes } = sumOf(samples);
  const total = counts.reduce((sum, count) => sum + count, 0);
  const ages = bounds.evictedIdle.map(format.duration);
  const none = limitBytes === undefined ? texts.noLimit : texts.noEvictions(nodeId);
  return (
    <section>
      <h2>
        {texts.evictions} <span class="quiet">{overview.since(format.time(samples[0]!.start))}</span>
      </h2>
      <p class="caption">
        {total > 0 ? texts.evicted(nodeId, total, format.bytes(evictedBytes)) : none}{' '}
        {backend === 'bucket' && limitBytes !== undefined && texts.oneEvicts}{' '}
        <a href={hrefTo('docs', 'operating', 'cache.md')}>{texts.aboutEviction}</a>
      </p>
      {total > 0 && (
        <table class="histogram" aria-label={texts.evictions}>
          <thead>
            <tr>
              <th scope="col">{texts.unusedFor}</th>
              <th scope="col">{overview.blobs}</th>
            </tr>
          </thead>
          <tbody>
            {counts.map((count, at) => (
              <tr key={at}>
                <th scope="row">{texts.ageRange(ages[at - 1], ages[at])}</th>
                <td>
                  <meter max={total} value={count} aria-hidden="true" />
                  <span class="gauge">{format.number(count)}</span>
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </section>
  );
}
