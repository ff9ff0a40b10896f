// Lists blobs in digest order, optionally filtered by a digest prefix.

import { useState } from 'preact/hooks';
import { type BlobHash, type Digest, hashHex } from '../../base/digest.js';
import { type BlobClient, formatHash, parseHash } from '../../client/browser.js';
import { Icon } from '../components/icon.js';
import { Listing } from '../components/listing.js';
import { PageHead } from '../components/page-head.js';
import { SearchField } from '../components/search-field.js';
import { useList } from '../state/list.js';
import { useTexts } from '../state/preferences.js';
import { hrefTo } from '../state/route.js';
import { useSession } from '../state/session.js';
import { useFormat } from '../state/use-format.js';

export function BlobsView() {
  const texts = useTexts();
  const format = useFormat();
  const { blobs } = useSession();
  const [start, setStart] = useState('');
  const list = useList((signal) => blobsFrom(blobs, start, signal), [blobs, start]);
  return (
    <>
      <PageHead title={texts.sections.blobs} />
      <div class="tools">
        <SearchField label={texts.blobs.find} onSearch={setStart} />
      </div>
      <Listing
        list={list}
        label={texts.sections.blobs}
        columns={[{ name: texts.digest }, { name: texts.size, kind: 'number' }]}
        keyOf={({ hash }) => hashHex(hash)}
        row={({ hash, size }) => (
          <>
            <td>
              <a class="entry" href={hrefTo('blob', formatHash(hash))}>
                <Icon name="blob" />
                <code>{hashHex(hash)}</code>
              </a>
            </td>
            <td class="number">{format.bytes(size)}</td>
          </>
        )}
        empty={
          <>
            <h2>{start === '' ? texts.blobs.empty : texts.blobs.nothingFound}</h2>
            <p>{start === '' ? texts.blobs.emptyAdvice : texts.blobs.nothingFoundAdvice}</p>
          </>
        }
      />
    </>
  );
}

/** `start` is user input: a digest prefix, with or without `blake3:`. */
async function* blobsFrom(blobs: BlobClient, start: string, signal: AbortSignal): AsyncGenerator<Digest> {
  const digits = start
    .trim()
    .toLowerCase()
    .replace(/^blake3:/, '');
  if (!/^[0-9a-f]{0,64}$/.test(digits)) return;
  for await (const digest of blobs.list({ after: hashBefore(digits), signal })) {
    if (!hashHex(digest.hash).startsWith(digits)) return;
    yield digest;
  }
}

/** Returns the greatest hash that sorts before every hash with this prefix, or undefined if there is none. */
function hashBefore(digits: string): BlobHash | undefined {
  const first = BigInt(`0x${digits.padEnd(64, '0')}`);
  return first === 0n ? undefined : parseHash((first - 1n).toString(16).padStart(64, '0'));
}
