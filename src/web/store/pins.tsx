// Lists the pins, which protect data from deletion.

import { formatHash } from '../../client/browser.js';
import type { Pin } from '../../client/services/retention-client.js';
import { Listing } from '../components/listing.js';
import { Time } from '../components/time.js';
import { confirmAction } from '../state/confirmations.js';
import { useList } from '../state/list.js';
import { attempt } from '../state/notice.js';
import { useTexts } from '../state/preferences.js';
import { hrefTo } from '../state/route.js';
import { useSession } from '../state/session.js';

export function Pins() {
  const texts = useTexts();
  const { blobs, may } = useSession();
  const list = useList(
    async function* (signal) {
      yield* (await blobs.retention()).pins('', { signal });
    },
    [blobs],
  );
  const remove = async ({ name, hash }: Pin) => {
    const { unpinTitle, unpinText } = texts.store;
    if (!(await confirmAction({ title: unpinTitle(name), text: unpinText, action: texts.remove }))) return;
    await (await blobs.retention()).unpin(name, hash);
    list.reload();
  };
  return (
    <section>
      <h2>{texts.store.pins}</h2>
      <Listing
        list={list}
        label={texts.store.pins}
        columns={[
          { name: texts.name },
          { name: texts.kind, kind: 'minor' },
          { name: texts.digest },
          { name: texts.store.pinned, kind: 'minor' },
          { name: texts.remove, kind: 'actions' },
        ]}
        keyOf={({ name, hash }) => `${name} ${formatHash(hash)}`}
        row={(pin) => (
          <>
            <td>{pin.name}</td>
            <td class="minor">{texts.store.pinKinds[pin.kind]}</td>
            <td>
              <a href={hrefTo('blob', formatHash(pin.hash))}>
                <code>{formatHash(pin.hash).slice(7, 19)}…</code>
              </a>
            </td>
            <td class="minor">
              <Time at={pin.addedAt} />
            </td>
            <td class="actions">
              {may('delete', pin.name) && (
                <button type="button" class="link" onClick={() => attempt(() => remove(pin))}>
                  {texts.remove}
                </button>
              )}
            </td>
          </>
        )}
        empty={
          <>
            <p>{texts.store.noPins}</p>
            <pre>cairn pin add NAME DIGEST</pre>
          </>
        }
      />
    </section>
  );
}
