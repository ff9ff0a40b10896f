// Parses a digest argument, which may be a unique prefix. The server lists blobs in digest order, so one short listing
// resolves a prefix.

import { type BlobHash, type Digest, emptyDigest, hashHex, parseHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { CairnClient } from '../../client/cairn-client.js';
import { formatDigest, parseDigest } from '../terminal/format.js';

/** Shortest hex prefix accepted as an abbreviated digest, if it is unique. */
const digestDigitsCountMin = 8;
/** Candidates listed when a digest prefix is ambiguous. */
const digestCandidatesCountMax = 10;

export const digestHelp = `digest as blake3:<hex> or <hex>, or a unique prefix of at least ${digestDigitsCountMin} digits`;

type Client = { readonly client: CairnClient; readonly signal: AbortSignal };

/** Throws `not_found` for an unknown prefix, `invalid_argument` for an ambiguous one. A full digest is not looked up. */
export async function blobOf(context: Client, text: string): Promise<BlobHash> {
  const wanted = parse(text);
  if (typeof wanted !== 'string') return wanted;
  const found = await findByDigits(context, wanted);
  if (found === undefined) throw noneBeginsWith(wanted);
  return found;
}

/** Like `blobOf`, but reports unknown prefixes to `onAbsent` and omits them. Resolves all arguments before returning. */
export async function blobsOf(
  context: Client,
  texts: readonly string[],
  onAbsent: (error: CairnError, fields: { readonly digest: string }) => void,
): Promise<BlobHash[]> {
  const found: BlobHash[] = [];
  for (const wanted of texts.map(parse)) {
    const hash = typeof wanted === 'string' ? await findByDigits(context, wanted) : wanted;
    if (hash !== undefined) found.push(hash);
    else onAbsent(noneBeginsWith(wanted as string), { digest: wanted as string });
  }
  return found;
}

/** Returns the blob with this prefix, if any. Throws `invalid_argument` if the prefix is ambiguous. */
async function findByDigits({ client, signal }: Client, digits: string): Promise<BlobHash | undefined> {
  const found: Digest[] = [];
  const firstCount = digestCandidatesCountMax + 1;
  try {
    for await (const digest of client.list({ after: hashBefore(digits), firstCount, signal })) {
      if (!hashHex(digest.hash).startsWith(digits)) break;
      found.push(digest);
      if (found.length === firstCount) break;
    }
  } catch (cause) {
    if (!(cause instanceof CairnError) || cause.code !== 'permission_denied') throw cause;
    throw new CairnError(cause.code, `give the full digest, or look up the prefix with a role: ${cause.message}`, {
      cause,
    });
  }
  // The empty blob always exists but is never listed.
  if (hashHex(emptyDigest.hash).startsWith(digits)) found.push(emptyDigest);
  if (found.length <= 1) return found[0]?.hash;
  const shown = found.slice(0, digestCandidatesCountMax).map(formatDigest);
  if (found.length > shown.length) shown.push('and more');
  throw new CairnError('invalid_argument', `the prefix ${digits} is ambiguous:\n  ${shown.join('\n  ')}`);
}

/** Whether the text is a digest or a valid digest prefix. */
export function mayBeDigest(text: string): boolean {
  try {
    parse(text);
    return true;
  } catch {
    return false;
  }
}

/** Returns the full hash, or the prefix in lower case. */
function parse(text: string): BlobHash | string {
  const digits = text
    .trim()
    .toLowerCase()
    .replace(/^blake3:/, '');
  const subject = { kind: 'argument', id: text } as const;
  try {
    if (!/^[0-9a-f]{1,63}$/.test(digits)) return parseDigest(text);
  } catch (cause) {
    throw new CairnError('invalid_argument', (cause as Error).message, { cause, subject });
  }
  if (digits.length >= digestDigitsCountMin) return digits;
  throw new CairnError(
    'invalid_argument',
    `${JSON.stringify(text)} is too short: a digest prefix needs at least ${digestDigitsCountMin} digits`,
    { subject },
  );
}

/** The greatest hash below all hashes with this prefix; undefined if there is none. */
function hashBefore(digits: string): BlobHash | undefined {
  const first = BigInt(`0x${digits.padEnd(64, '0')}`);
  return first === 0n ? undefined : parseHash((first - 1n).toString(16).padStart(64, '0'));
}

function noneBeginsWith(digits: string): CairnError {
  return new CairnError('not_found', `there is no blob with the prefix ${digits}`);
}
