// Validates names and digests at the library boundary, since JavaScript callers are not type-checked. Each function
// converts a value or throws `invalid_argument` with the argument's name.

import { type BlobHash, type Digest, hashLength, parseHash, toDigest } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import type { ExpectedBlob } from '../base/store/expected-blob.js';
import { refuseUnknownNames } from '../base/unknown-names.js';

/** A hash and the blob's size. The text form is `blake3:<64 hex digits> <size>`, as from `formatDigest`. */
export type DigestInput = Digest | string | { readonly hash: BlobHash | string; readonly size: number };

/** Identifies a blob: a hash as bytes, a hash as a string (`blake3:<64 hex digits>`, prefix optional), or a digest. */
export type HashInput = BlobHash | DigestInput;

export function wrongArgument(name: string, problem: string): CairnError {
  return new CairnError('invalid_argument', `${name} ${problem}`, { subject: { kind: 'parameter', id: name } });
}

export function wrongType(name: string, expected: string, value: unknown): CairnError {
  const type =
    value === null ? 'null' : typeof value === 'object' ? (value.constructor?.name ?? 'Object') : typeof value;
  return wrongArgument(name, `must be ${expected}, not ${type}`);
}

export function stringArgument(value: string, name: string): string {
  if (typeof value === 'string') return value;
  throw wrongType(name, 'a string', value);
}

/** Rejects an empty path, which would resolve to the working directory. */
export function pathArgument(value: string, name: string): string {
  if (stringArgument(value, name) === '') throw wrongArgument(name, 'must not be empty');
  return value;
}

/** A folder of a tree. Accepts the `./` and the final slash that a shell adds. */
export function folderArgument(value: string, name: string): string {
  const folder = stringArgument(value, name).replace(/^(\.\/+)+|\/+$/g, '');
  if (folder === '' || folder.split('/').some((part) => ['', '.', '..'].includes(part)))
    throw wrongArgument(name, `must be a path inside the tree, such as "2026/01", not ${JSON.stringify(value)}`);
  return folder;
}

export function countArgument(value: number, name: string): number {
  if (Number.isSafeInteger(value) && value >= 0) return value;
  throw wrongArgument(name, 'must be a whole number of at least 0');
}

type Sequence<T> = Iterable<T> | AsyncIterable<T>;

/** Wraps a `ReadableStream` that cannot be iterated, as in WebKit. Returns any other value unchanged. */
export function asIterable<T>(value: Sequence<T>): Sequence<T> {
  const stream = value as Partial<ReadableStream<T>> | undefined;
  if (typeof stream?.getReader !== 'function' || Symbol.asyncIterator in value) return value;
  return {
    [Symbol.asyncIterator]() {
      const reader = stream.getReader!();
      return {
        next: () => reader.read() as Promise<IteratorResult<T>>,
        return: () => reader.cancel().then(() => ({ done: true, value: undefined })),
      };
    },
  };
}

/** Accepts an iterable or async iterable. Rejects strings and byte arrays, which are iterable but are single items. */
export function sequenceArgument<T>(given: Sequence<T>, name: string): Sequence<T> {
  const value = asIterable(given);
  const isObject = typeof value === 'object' && value !== null && !ArrayBuffer.isView(value);
  if (isObject && (Symbol.asyncIterator in value || Symbol.iterator in value)) return value;
  throw wrongType(name, 'an array or another iterable', value);
}

/** Converts each element of an array. Errors refer to it as `name[index]`. */
export function arrayArgument<In, Out>(
  values: readonly In[],
  name: string,
  convert: (value: In, name: string) => Out,
): Out[] {
  if (!Array.isArray(values)) throw wrongType(name, 'an array', values);
  return Array.from(values, (value: In, index) => {
    try {
      return convert(value, name);
    } catch {
      // Arrays can be large, so build the indexed name only for the element that fails.
      return convert(value, `${name}[${index}]`);
    }
  });
}

export function hashArgument(given: HashInput, name: string): BlobHash {
  const value = splitSize(given);
  return hasHash(value) ? bareHash(value.hash, `${name}.hash`) : bareHash(value, name);
}

export function digestArgument(given: DigestInput, name: string): Digest {
  const value = splitSize(given);
  if (typeof value === 'string')
    throw wrongArgument(name, 'must be a digest with a size, "blake3:<64 hex digits> <size>"');
  if (!hasHash(value)) throw wrongType(name, 'a digest with a size, { hash, size }', value);
  if (isExactDigest(value)) return value;
  const hash = bareHash(value.hash, `${name}.hash`);
  const size = typeof value.size === 'bigint' ? Number(value.size) : value.size;
  if (!isSize(size)) throw wrongArgument(`${name}.size`, 'must be a whole number of bytes');
  return toDigest(hash, size);
}

/** Returns the hash, and the size if the value has one. */
export function blobArgument(given: HashInput | ExpectedBlob, name: string): Digest | ExpectedBlob {
  const value = splitSize(given);
  const hasSize = hasHash(value) && value.size !== undefined;
  return hasSize ? digestArgument(value as DigestInput, name) : { hash: hashArgument(value as HashInput, name) };
}

export function isExactDigest(value: unknown): value is Digest {
  return hasHash(value) && value.hash instanceof Uint8Array && value.hash.length === hashLength && isSize(value.size);
}

/** Converts `<hash> <size>` to an object, and returns any other value unchanged. */
function splitSize(value: unknown): unknown {
  const match = typeof value === 'string' ? /^(\S+) (\d+)$/.exec(value) : null;
  return match === null ? value : { hash: match[1], size: Number(match[2]) };
}

function hasHash(value: unknown): value is { readonly hash: unknown; readonly size?: unknown } {
  return typeof value === 'object' && value !== null && 'hash' in value;
}

function isSize(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

function bareHash(value: unknown, name: string): BlobHash {
  if (typeof value === 'string') {
    try {
      return parseHash(value);
    } catch {
      throw wrongArgument(name, `must be blake3:<64 hex digits>, not ${JSON.stringify(value.slice(0, 80))}`);
    }
  }
  if (!ArrayBuffer.isView(value)) {
    throw wrongType(name, 'a hash as bytes or a string (use formatHash to store a hash in JSON)', value);
  }
  if (value.byteLength !== hashLength)
    throw wrongArgument(name, `must have ${hashLength} bytes, not ${value.byteLength}`);
  return (value instanceof Uint8Array ? value : new Uint8Array(value.buffer, value.byteOffset, hashLength)) as BlobHash;
}

/** Refuses other libraries' spellings of a range, which would return other bytes. Beside the right option they do no harm. */
export function checkRangeOptions({
  start,
  length,
  offset,
  end,
}: Partial<Record<'start' | 'length' | 'offset' | 'end', unknown>>): void {
  if (offset !== undefined && start === undefined)
    throw wrongArgument('offset', 'is not an option: use { start, length }');
  if (end !== undefined && length === undefined) throw wrongArgument('end', 'is not an option: use { start, length }');
}

/** For a call that changes data, and passes its options on. Throws `invalid_argument` for an unknown one. */
export function checkOptionNames<T extends object>(options: T, known: Readonly<Record<keyof T, true>>): void {
  if (typeof options !== 'object' || options === null) throw wrongType('options', 'an object', options);
  refuseUnknownNames(Object.keys(options), Object.keys(known), 'an option');
}

/** The same for a call that destructures its options. `others` is the rest. */
export function refuseOtherOptions(others: Readonly<Record<string, never>>, advice?: string): void {
  refuseUnknownNames(Object.keys(others), [], 'an option', advice);
}
