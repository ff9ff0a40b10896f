// Action results as HTTP clients store them: at a path that ends with `ac/HASH`, as a protobuf message or in JSON. The
// server returns the bytes that it got, and reads only the digests in them.

import type { Digest } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { gatewayLimits } from '../../../base/limits/gateway.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import type { CacheKeyName } from '../../../names/cache-key/cache-key.js';
import { countJsonFields } from '../../flow/message-cost.js';
import { type NamedDigests, namedDigests } from '../remote-execution/named-digests.js';
import { fromRemoteDigest } from '../remote-execution/remote-digest.js';

/** Values in an action result in JSON that is parsed for its outputs: enough for about 20,000 files. */
const jsonResultFieldsCountMax = 262_144;

/** Whether a key of the `http` or `bazel` gateway has a result's path. In `/cache/ac/HASH`, `ac` is the namespace. */
export function isResultKey({ namespace, key }: CacheKeyName): boolean {
  return /(^|\/)ac\/[0-9a-f]{64}$/.test(namespace === 'http/ac' ? `ac/${key}` : key);
}

/** No protobuf `ActionResult` starts with this byte. */
const openingBrace = 0x7b;

/** Throws `invalid_argument` if the value is not a result, and `too_large` as `namedDigests` does. */
export function resultDigests(value: Uint8Array): NamedDigests {
  if (value[0] !== openingBrace) return namedDigests('ActionResult', value);
  const result = parseJson(value);
  // moon 2 has a format of its own, with `files`, and `size` in a digest.
  const files = [...listIn(result, 'output_files'), ...listIn(result, 'files')];
  const directories = listIn(result, 'output_directories');
  return {
    files: [
      ...digestsIn(files, 'digest'),
      ...digestsIn([result], 'stdout_digest'),
      ...digestsIn([result], 'stderr_digest'),
    ],
    trees: digestsIn(directories, 'tree_digest'),
    directories: digestsIn(directories, 'root_directory_digest'),
  };
}

function parseJson(value: Uint8Array): unknown {
  const countMax = jsonResultFieldsCountMax;
  if (value.length > gatewayLimits.namingValueBytesMax || countJsonFields(value, countMax) > countMax) {
    throw new CairnError('invalid_argument', 'the JSON is too large for an action result');
  }
  try {
    return JSON.parse(new TextDecoder().decode(value));
  } catch (cause) {
    throw new CairnError('invalid_argument', 'the value is not valid JSON', { cause });
  }
}

/** Protobuf's JSON allows both the field's name and its camel case. */
function fieldOf(object: unknown, name: string): unknown {
  const fields = Object(object) as Record<string, unknown>;
  return fields[name] ?? fields[name.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase())];
}

function listIn(object: unknown, name: string): unknown[] {
  const list = fieldOf(object, name);
  return Array.isArray(list) ? list : [];
}

/** Leaves out empty blobs, which clients need not upload. */
function digestsIn(objects: readonly unknown[], name: string): Digest[] {
  return objects.flatMap((object) => {
    const digest = fieldOf(object, name);
    const [hash, size] = [fieldOf(digest, 'hash'), fieldOf(digest, 'size_bytes') ?? fieldOf(digest, 'size')];
    const bytes = typeof size === 'string' ? Number(size) : size;
    const isSize =
      typeof bytes === 'number' && Number.isInteger(bytes) && bytes > 0 && bytes <= protocolLimits.blobBytesMax;
    return isSize && typeof hash === 'string' ? [fromRemoteDigest({ hash, sizeBytes: BigInt(bytes) })] : [];
  });
}
