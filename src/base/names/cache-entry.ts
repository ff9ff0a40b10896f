// The keys and the size limit of cache entries, which clients and servers share. The entry `ci/npm-1` is the cache key
// `npm-1` in the namespace `dir/ci`, where `dir` takes the place of a gateway.

import { CairnError, quotaRefusal } from '../errors.js';
import { formatBytes } from '../text/quantities.js';

const namespacePrefix = 'dir/';
const keyBytesMax = 512;

interface EntryName {
  readonly namespace: string;
  readonly key: string;
}

/** See `CheckEntryResponse`. */
export interface EntryLimit {
  /** May be infinite. */
  readonly bytesMax: number;
  readonly quotaNamespace: string;
  readonly compresses: boolean;
  readonly isCache: boolean;
}

export function isEntry({ namespace }: EntryName): boolean {
  return namespace.startsWith(namespacePrefix);
}

/** Throws `invalid_argument`. Only a prefix may end with its slash. */
export function parseEntryKey(text: string, kind: 'key' | 'prefix' = 'key'): EntryName {
  const refusal = (problem: string) =>
    new CairnError('invalid_argument', `invalid ${kind} ${JSON.stringify(text.slice(0, keyBytesMax))}: ${problem}`);
  if (new TextEncoder().encode(text).length > keyBytesMax) throw refusal(`it is longer than ${keyBytesMax} bytes`);
  if (/[\p{Control}\p{Surrogate}]/u.test(text)) throw refusal('it contains a control character');
  const slash = text.lastIndexOf('/');
  if (slash < 0) throw refusal('it must start with a namespace and a slash, as in ci/npm-1');
  if (/^\/|\/\//.test(text) || (kind === 'key' && text.endsWith('/'))) throw refusal('one of its segments is empty');
  return { namespace: namespacePrefix + text.slice(0, slash), key: text.slice(slash + 1) };
}

export function formatEntryKey({ namespace, key }: EntryName): string {
  return `${namespace.slice(namespacePrefix.length)}/${key}`;
}

export function entryTooLarge({
  bytesMax,
  quotaNamespace,
}: Pick<EntryLimit, 'bytesMax' | 'quotaNamespace'>): CairnError {
  const bound = quotaNamespace === '' ? 'the cache' : `the quota of ${JSON.stringify(quotaNamespace)}`;
  const message = `the entry does not fit: ${bound} can hold one of at most ${formatBytes(bytesMax)}`;
  if (quotaNamespace !== '') return quotaRefusal(quotaNamespace, message);
  return new CairnError('no_space', message, { limit: 'cache_size' });
}
