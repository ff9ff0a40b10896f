// Lists the blobs that are known to be damaged, and what references them.

import { formatHash } from '../../client/browser.js';
import { Listing } from '../components/listing.js';
import { useList } from '../state/list.js';
import { useTexts } from '../state/preferences.js';
import { hrefTo } from '../state/route.js';
import { useSession } from '../state/session.js';
import { useFormat } from '../state/use-format.js';

export function DamagedBlobs() {
  const texts = useTexts();
  const format = useFormat();
  const { blobs } = useSession();
  const list = useList(
    async function* (signal) {
      yield* (await blobs.scrub()).damaged({ signal });
    },
    [blobs],
  );
  return (
    <section>
      <h2>{texts.store.damaged}</h2>
      <p>{texts.store.damagedAdvice}</p>
      <Listing
        list={list}
        label={texts.store.damaged}
        columns={[{ name: texts.digest }, { name: texts.size, kind: 'number' }, { name: texts.blobs.keptBy }]}
        keyOf={({ digest }) => formatHash(digest.hash)}
        row={({ digest, neededBy, root }) => (
          <>
            <td>
              <a href={hrefTo('blob', formatHash(digest.hash))}>
                <code>{formatHash(digest.hash)}</code>
              </a>
            </td>
            <td class="number">{format.bytes(digest.size)}</td>
            <td>{texts.blobs.referencedBy(neededBy ?? '', root)}</td>
          </>
        )}
        empty={null}
      />
    </section>
  );
}
