// The client for CacheService. Its codecs are hand-written, because every CI job would wait for the generated code to load.

import { concatBytes } from '../../base/bytes.js';
import { type Digest, toDigest, toHash } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import type { EntryLimit } from '../../base/names/cache-entry.js';
import type { Writer } from '../../base/names/writer.js';
import { EnvelopeWriter, envelopeHeadBytes, envelopeOf, numberLength } from '../../base/network/envelope.js';
import type { Call } from '../transport/blob-connection.js';
import { called } from '../transport/called.js';
import { encodeBytes, Reader } from '../transport/message.js';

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

type Value = string | number | Uint8Array;
/** The fields of a message, from number 1. */
type Fields = readonly (Value | Value[] | undefined)[];

export class EntryClient {
  constructor(private readonly call: Call) {}

  async find(
    { key, prefixes, skippedKeys, skipsNamespaceFallback = false }: EntryQuery,
    signal: AbortSignal,
  ): Promise<FoundEntry | undefined> {
    const field = await this.#call(
      'FindEntry',
      [key, [...prefixes], Number(skipsNamespaceFallback), [...skippedKeys]],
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

  async check(key: string, signal: AbortSignal): Promise<EntryLimit> {
    const field = await this.#call('CheckEntry', [key], signal);
    return {
      bytesMax: field(1)?.number ?? Number.POSITIVE_INFINITY,
      quotaNamespace: textOf(field(2)),
      compresses: field(3)?.number === 1,
      isCache: field(4)?.number === 1,
    };
  }

  async save(key: string, { hash, size }: Digest, signal: AbortSignal, writer?: Writer): Promise<void> {
    await this.#call('SaveEntry', [key, hash, size, writer && encodeWriter(writer)], signal);
  }

  /** Resolves to a function that finds a field of the response. */
  async #call(method: string, fields: Fields, signal: AbortSignal): Promise<(field: number) => Reader | undefined> {
    const calling = this.call(`/cairn.v1.CacheService/${method}`, envelopeOf(encodeFields(fields)), signal);
    const response = await called(calling, signal).catch(explainOldServer);
    return (field) => {
      const reader = new Reader(response);
      while (reader.next()) if (reader.field === field) return reader;
      return undefined;
    };
  }
}

const textOf = (field: Reader | undefined) => new TextDecoder().decode(field?.bytes());

function encodeWriter({ account, credential, run, caller }: Writer): Uint8Array {
  return encodeFields([account, credential, run, caller && encodeWriter(caller)]);
}

function encodeFields(fields: Fields): Uint8Array {
  const envelopes = fields.flatMap((values = [], index) =>
    [values].flat().map((value) => encodeField(index + 1, value)),
  );
  return concatBytes(envelopes.map((envelope) => envelope.subarray(envelopeHeadBytes)));
}

function encodeField(field: number, value: Value): Uint8Array {
  if (typeof value !== 'number') return encodeBytes(Buffer.from(value), 8 * field + 2);
  const writer = new EnvelopeWriter(numberLength(value));
  writer.tag(8 * field, value);
  return writer.finish();
}

function explainOldServer(cause: unknown): never {
  if (errorCode(cause) !== 'unimplemented') throw cause;
  const message = 'the server is too old to cache directories: upgrade it to 0.6.0';
  throw new CairnError('unimplemented', message, { cause, reason: 'old_server' });
}
