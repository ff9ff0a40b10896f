// The client for CacheService. Its codecs are hand-written, because every CI job would wait for the generated code to load.

import { type Digest, toDigest, toHash } from '../../base/digest.js';
import type { EntryLimit } from '../../base/names/cache-entry.js';
import type { Writer } from '../../base/names/writer.js';
import { encodeEnvelope, type FieldReader, type Fields } from '../../base/network/protobuf.js';
import type { Call } from '../transport/blob-connection.js';
import { called } from '../transport/called.js';
import { readFields } from '../transport/message.js';

/** See `FindEntryRequest`. */
interface EntryQuery {
  readonly key?: string;
  readonly prefixes: readonly string[];
  readonly skippedKeys: readonly string[];
  readonly skipsNamespaceFallback?: boolean;
}

export interface FoundEntry {
  readonly key: string;
  readonly tree: Digest;
  readonly isExact: boolean;
}

export class EntryClient {
  constructor(private readonly call: Call) {}

  async find(
    { key, prefixes, skippedKeys, skipsNamespaceFallback = false }: EntryQuery,
    signal: AbortSignal,
  ): Promise<FoundEntry | undefined> {
    const field = await this.#call(
      'FindEntry',
      [textField(key), textFields(prefixes), skipsNamespaceFallback, textFields(skippedKeys)],
      signal,
    );
    const hash = field(2)?.bytes();
    return (
      hash && {
        key: textOf(field(1)),
        tree: toDigest(toHash(hash), field(3)?.number ?? 0),
        isExact: field(4)?.number === 1,
      }
    );
  }

  /** Throws `no_space` if an entry of `storedBytes` exceeds the limit. */
  async check(key: string, signal: AbortSignal, storedBytes = 0): Promise<EntryLimit> {
    const field = await this.#call('CheckEntry', [textField(key), storedBytes], signal);
    return {
      bytesMax: field(1)?.number ?? Number.POSITIVE_INFINITY,
      quotaNamespace: textOf(field(2)),
      compresses: field(3)?.number === 1,
      isCache: field(4)?.number === 1,
    };
  }

  async save(key: string, { hash, size }: Digest, signal: AbortSignal, writer?: Writer): Promise<void> {
    await this.#call('SaveEntry', [textField(key), hash, size, writer && writerFields(writer)], signal);
  }

  /** Resolves to a function that finds a field of the response. */
  async #call(
    method: string,
    fields: Fields,
    signal: AbortSignal,
  ): Promise<(field: number) => FieldReader | undefined> {
    const calling = this.call(`/cairn.v1.CacheService/${method}`, encodeEnvelope(fields), signal);
    const response = await called(calling, signal);
    return (field) => {
      const reader = readFields(response);
      while (reader.next()) if (reader.field === field) return reader;
      return undefined;
    };
  }
}

const textOf = (field: FieldReader | undefined) => new TextDecoder('utf-8', { ignoreBOM: true }).decode(field?.bytes());
const textField = (text: string | undefined) => (text === undefined ? undefined : Buffer.from(text));
const textFields = (texts: readonly string[]) => ({ each: texts.map((text) => Buffer.from(text)) });

function writerFields({ account, credential, run, caller }: Writer): Fields {
  return [textField(account), textField(credential), textField(run), caller && writerFields(caller)];
}
