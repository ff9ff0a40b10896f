// Total and exclusive storage use per name. The server scans all names for this, so it loads only on request.

import { useState } from 'preact/hooks';
import type { NameUsage } from '../../client/services/retention-client.js';
import { Listing } from '../components/listing.js';
import { useList } from '../state/list.js';
import { useTexts } from '../state/preferences.js';
import { useSession } from '../state/session.js';
import { useFormat } from '../state/use-format.js';

export function NameCosts() {
  const texts = useTexts();
  const [revision, setRevision] = useState(0);
  return (
    <section>
      <header class="section-head">
        <h2>{texts.store.costs}</h2>
        <button type="button" onClick={() => setRevision(revision + 1)}>
          {texts.store.measure}
        </button>
      </header>
      {revision === 0 ? <p class="quiet">{texts.store.costsAdvice}</p> : <Costs key={revision} />}
    </section>
  );
}

function Costs() {
  const texts = useTexts();
  const format = useFormat();
  const { blobs } = useSession();
  const list = useList(
    async function* (signal): AsyncGenerator<NameUsage> {
      yield* (await blobs.retention()).usage({ signal });
    },
    [blobs],
  );
  const most = list.items[0]?.bytes ?? 0;
  return (
    <Listing
      list={list}
      label={texts.store.costs}
      columns={[
        { name: texts.name },
        { name: texts.kind, kind: 'minor' },
        { name: texts.store.shared, kind: 'number' },
        { name: texts.store.alone, kind: 'number' },
      ]}
      keyOf={({ kind, name }) => `${kind} ${name}`}
      row={({ kind, name, bytes, aloneBytes }) => (
        <>
          <td>
            {name}
            <meter max={Math.max(1, most)} value={bytes} aria-hidden="true" />
          </td>
          <td class="minor">{texts.store.kinds[kind]}</td>
          <td class="number">{format.bytes(bytes)}</td>
          <td class="number">{format.bytes(aloneBytes)}</td>
        </>
      )}
      empty={<p>{texts.store.noNames}</p>}
    />
  );
}
