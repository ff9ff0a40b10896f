// Offset pagination for the listings of files, versions, chunks and uploads.

import { CairnError } from '../../base/errors.js';
import { fileLimits } from '../../base/limits/file.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import type { KeyRange, KeyValue, KvStore } from '../../meta/kv.js';
import { readRows } from '../../meta/within-ranges.js';
import type { PageRequest } from './file-info.js';

export interface ResolvedPage {
  readonly page: number;
  readonly pageSize: number;
  /** The number of items on earlier pages. */
  readonly skip: number;
}

const usual = { pageSize: fileLimits.filesPageCountDefault, pageSizeMax: fileLimits.filesPageCountMax };

/** Throws `invalid_argument` unless the page number and size are positive integers. */
export function resolvePage(
  { page = 1, pageSize }: PageRequest,
  defaults: { readonly pageSize: number; readonly pageSizeMax: number } = usual,
): ResolvedPage {
  const requested = pageSize ?? defaults.pageSize;
  checkPositiveInteger('page', page);
  checkPositiveInteger('page_size', requested);
  const clamped = Math.min(requested, defaults.pageSizeMax);
  const skip = (page - 1) * clamped;
  checkPositiveInteger('page', skip + 1);
  return { page, pageSize: clamped, skip };
}

/** The page size of a listing that has a cursor. */
export function cursorPageSize(pageSize: number | undefined): number {
  return resolvePage({ pageSize }, { ...usual, pageSizeMax: protocolLimits.filesCursorPageCountMax }).pageSize;
}

function checkPositiveInteger(parameter: string, value: number): void {
  if (Number.isSafeInteger(value) && value >= 1) return;
  throw new CairnError('invalid_argument', `${parameter} must be a positive integer`, {
    subject: { kind: 'parameter', id: parameter },
  });
}

/** A cursor in a key range: the number of keys skipped, and the last of them. */
export interface RangeCursor {
  readonly passed: number;
  readonly after: Uint8Array | undefined;
}

/** Reads one page of a key range, scanning the keys from the cursor up to the page. */
export async function readPage(
  kv: Pick<KvStore, 'range'>,
  range: KeyRange,
  { skip, pageSize }: ResolvedPage,
  { passed, after: from }: RangeCursor = { passed: 0, after: undefined },
): Promise<readonly KeyValue[]> {
  let after = from;
  for (let left = skip - passed; left > 0;) {
    const limit = Math.min(left, metadataLimits.kvPageCountMax);
    const { items, more } = await kv.range(range, { after, limit, keysOnly: true });
    if (!more) return [];
    left -= items.length;
    after = items.at(-1)!.key;
  }
  return readRows(kv, range, { after, limit: pageSize });
}
