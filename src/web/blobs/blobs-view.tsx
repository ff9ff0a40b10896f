// Lists blobs by kind and size. A search by digest prefix, and a large store, are listed in digest order.

import { useState } from 'preact/hooks';
import { Choice } from '../components/choice.js';
import { Failure } from '../components/failure.js';
import { Icon } from '../components/icon.js';
import { Listing } from '../components/listing.js';
import { PageHead } from '../components/page-head.js';
import { SearchField } from '../components/search-field.js';
import { Tile, Tiles } from '../components/tiles.js';
import { useList } from '../state/list.js';
import { useLoaded } from '../state/loaded.js';
import { useTexts } from '../state/preferences.js';
import { hrefTo } from '../state/route.js';
import { useSession } from '../state/session.js';
import { useFormat } from '../state/use-format.js';
import { type BlobRow, blobsWithPrefix, surveyBlobs } from './blob-rows.js';

const kinds = ['standalone', 'collectable'] as const;
const shownDigits = 12;

export function BlobsView() {
  const texts = useTexts();
  const { blobs } = useSession();
  const { value, error, reload } = useLoaded(async (signal) => ({ survey: await surveyBlobs(blobs, signal) }), [blobs]);
  return (
    <div class="compact">
      <PageHead title={texts.sections.blobs} />
      {error && <Failure error={error} onRetry={reload} />}
      {!value && !error && <p class="quiet waiting">{texts.loading}</p>}
      {value && <BlobList survey={value.survey} />}
    </div>
  );
}

function BlobList({ survey }: { readonly survey: readonly BlobRow[] | undefined }) {
  const texts = useTexts();
  const format = useFormat();
  const { blobs } = useSession();
  const rowsOf = (wanted: string | undefined) => survey?.filter((row) => row.kind === wanted) ?? [];
  const present = kinds.filter((each) => rowsOf(each).length > 0);
  const [kind, setKind] = useState<string | undefined>(present[0]);
  const [digits, setDigits] = useState('');
  const isBySize = kind !== undefined && digits === '';
  const list = useList(
    async function* (signal) {
      yield* isBySize ? rowsOf(kind) : blobsWithPrefix(blobs, digits, signal);
    },
    [blobs, survey, kind, digits],
  );
  return (
    <>
      {present.length > 0 && (
        <Tiles>
          {kinds.map((each) => (
            <Tile key={each} name={texts.blobs.kinds[each]} value={format.number(rowsOf(each).length)}>
              {texts.blobs.kindMeanings[each]}
            </Tile>
          ))}
        </Tiles>
      )}
      <div class="tools">
        <SearchField
          label={texts.blobs.find}
          onSearch={(text) =>
            setDigits(
              text
                .trim()
                .toLowerCase()
                .replace(/^blake3:/, ''),
            )
          }
        />
        {isBySize && (
          <Choice
            label={texts.kind}
            value={kind}
            options={present.map((each) => [each, texts.blobs.kinds[each]])}
            onChoose={setKind}
          />
        )}
      </div>
      {list.items.length > 0 && <p class="caption">{isBySize ? texts.blobs.bySize : texts.blobs.byDigest}</p>}
      <Listing
        list={list}
        label={texts.sections.blobs}
        columns={[{ name: texts.digest }, { name: texts.size, kind: 'number' }]}
        keyOf={({ hex }) => hex}
        row={({ hex, size }) => (
          <>
            <td>
              <a class="entry" href={hrefTo('blob', `blake3:${hex}`)} title={hex}>
                <Icon name="blob" />
                <code>{hex.slice(0, shownDigits)}…</code>
              </a>
            </td>
            <td class="number">
              {isBySize && <meter max={list.items[0]!.size} value={size} aria-hidden="true" />}
              <span class="gauge">{format.bytes(size)}</span>
            </td>
          </>
        )}
        empty={
          <>
            <h2>{digits === '' ? texts.blobs.empty : texts.blobs.nothingFound}</h2>
            <p>{digits === '' ? texts.blobs.emptyAdvice : texts.blobs.nothingFoundAdvice}</p>
          </>
        }
      />
    </>
  );
}
