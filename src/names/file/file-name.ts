// Validates file names. A name is an opaque string that never reaches a file system, so `../x` and `a/b` are ordinary
// names. Names are compared by their UTF-8 bytes, without Unicode normalization.

import { CairnError } from '../../base/errors.js';
import { fileLimits } from '../../base/limits/file.js';

/** Throws `invalid_argument` if the name is empty or too long, or contains NUL or an unpaired surrogate. */
export function checkFileName(name: string, parameter = 'file_name'): void {
  if (name === '') throw refusal(parameter, `${parameter} must not be empty`);
  if (name.includes('\0')) throw refusal(parameter, `${parameter} must not contain NUL`);
  if (!name.isWellFormed()) throw refusal(parameter, `${parameter} must not contain unpaired surrogates`);
  const bytes = Buffer.byteLength(name);
  if (bytes > fileLimits.fileNameBytesMax) {
    throw refusal(parameter, `${parameter} must be at most ${fileLimits.fileNameBytesMax} bytes, got ${bytes}`);
  }
}

/** Throws `invalid_argument` unless the prefix is empty, or a valid name that ends in a slash. */
export function checkFolder(parameter: string, prefix: string): void {
  if (prefix === '') return;
  checkFileName(prefix, parameter);
  if (!prefix.endsWith('/')) throw refusal(parameter, `${parameter} must end in "/", or be empty for the top folder`);
}

/** Throws `invalid_argument`, quoting the name, if it is invalid. */
export function nameInFolder(prefix: string, path: string): string {
  const name = prefix + path;
  try {
    checkFileName(name);
    return name;
  } catch (cause) {
    throw new CairnError(
      'invalid_argument',
      `cannot name a file ${JSON.stringify(name)}: ${(cause as Error).message}`,
      { cause },
    );
  }
}

/** The name that a rename or a copy gives. A destination that ends in a slash is a folder, unless the name also ends in one. */
export function destinationName(name: string, destination: string): string {
  if (!destination.endsWith('/') || name.endsWith('/')) return destination;
  return (destination === '/' ? '' : destination) + name.slice(name.lastIndexOf('/') + 1);
}

/** Throws `invalid_argument` unless the content type is safe to send in an HTTP header. */
export function checkContentType(contentType: string | undefined): void {
  if (contentType === undefined || /^[\x20-\x7e]{1,255}$/.test(contentType)) return;
  throw refusal('content_type', 'content_type must be 1 to 255 printable ASCII characters');
}

/** The type without its parameters, in lower case. Undefined unless it is exactly one: of a list, browsers obey the last. */
export function mediaTypeOf(contentType: string): string | undefined {
  return /^([\w.+-]+\/[\w.+-]+) *(?:;[^/]*)?$/.exec(contentType)?.[1]?.toLowerCase();
}

function refusal(parameter: string, message: string): CairnError {
  return new CairnError('invalid_argument', message, { subject: { kind: 'parameter', id: parameter } });
}
