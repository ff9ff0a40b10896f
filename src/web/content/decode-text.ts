// Decodes stored text. A byte order mark or valid UTF-8 decides the encoding. Otherwise it is a statistical guess.

/** The encodings that a user can choose, by their names in the Encoding Standard. An earlier one wins a tie. */
export const encodings = [
  ...['utf-8', 'utf-16le', 'utf-16be', 'gb18030', 'big5', 'shift_jis', 'euc-jp', 'euc-kr', 'koi8-r'],
  ...['iso-8859-2', 'iso-8859-5', 'iso-8859-7', 'windows-1250', 'windows-1251', 'windows-1252', 'windows-1253'],
  ...['windows-1254', 'windows-1255', 'windows-1256', 'windows-1257', 'windows-874'],
];

const sampleBytes = 16 * 2 ** 10;

/** Undefined for binary data. `isPrefix` means that the bytes may end in the middle of a character. */
export async function detectEncoding(bytes: Uint8Array, isPrefix = false): Promise<string | undefined> {
  if (bytes[0] === 0xff && bytes[1] === 0xfe) return 'utf-16le';
  if (bytes[0] === 0xfe && bytes[1] === 0xff) return 'utf-16be';
  const head = bytes.subarray(0, sampleBytes);
  if (head.includes(0))
    return ['utf-16le', 'utf-16be'].find((encoding) => isMostlyAscii(decodeText(head, encoding, true)));
  if (isValid(bytes, 'utf-8', isPrefix)) return 'utf-8';
  const { analyse } = await import('chardet');
  // Only the part after a long run of ASCII is informative.
  const start = Math.max(0, bytes.findIndex((byte) => byte >= 0x80) - 256);
  const sample = bytes.subarray(start, start + sampleBytes);
  const guesses = analyse(sample)
    .map(({ name, confidence }) => ({ name: standardName(name), confidence }))
    .sort((a, b) => b.confidence - a.confidence || encodings.indexOf(a.name) - encodings.indexOf(b.name))
    .map(({ name }) => name)
    .filter((name) => encodings.includes(name) && !name.startsWith('utf') && isValid(bytes, name, isPrefix));
  // In the Latin script, non-ASCII letters mostly stand alone. The statistics overlook that in a short or mixed text.
  const high = sample.filter((byte) => byte >= 0x80).length;
  const isLatin = sample.filter((byte, at) => byte >= 0x80 && sample[at + 1]! >= 0x80).length < high / 3;
  return guesses.find((name) => /125[0247]|8859-2/.test(name) === isLatin) ?? 'windows-1252';
}

/** The `charset` of a content type. UTF-8 is left to detection, because clients declare it by default. */
export function declaredEncoding(type = ''): string | undefined {
  const name = standardName(/;\s*charset="?([\w-]+)/i.exec(type)?.[1] ?? '');
  return name !== 'utf-8' && encodings.includes(name) ? name : undefined;
}

export function decodeText(bytes: Uint8Array, encoding: string, isPrefix = false): string {
  return new TextDecoder(encoding).decode(bytes, { stream: isPrefix });
}

function isMostlyAscii(text: string): boolean {
  return !text.includes('\0') && text.replace(/[ -~\t\r\n]/g, '').length < text.length / 2;
}

function isValid(bytes: Uint8Array, encoding: string, isPrefix: boolean): boolean {
  try {
    new TextDecoder(encoding, { fatal: true }).decode(bytes, { stream: isPrefix });
    return true;
  } catch {
    return false;
  }
}

/** Empty if browsers lack the encoding. */
function standardName(label: string): string {
  try {
    return new TextDecoder(label).encoding;
  } catch {
    return '';
  }
}
