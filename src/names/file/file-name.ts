// Validates file names. A name is an opaque string that never reaches a file system, so `../x` and `a/b` are ordinary
// names. Names are compared by their UTF-8 bytes, without Unicode normalization.

import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';

/** Throws `invalid_argument` if the name is empty or too long, or contains NUL or an unpaired surrogate. */
export function checkFileName(name: string): void {
  if (name === '') throw refusal('file_name', 'file_name must not be empty');
  if (name.includes('\0')) throw refusal('file_name', 'file_name must not contain NUL');
  if (/\p{Cs}/u.test(name)) throw refusal('file_name', 'file_name must not contain unpaired surrogates');
  const bytes = Buffer.byteLength(name);
  if (bytes > limits.fileNameBytesMax) {
    throw refusal('file_name', `file_name must be at most ${limits.fileNameBytesMax} bytes, got ${bytes}`);
  }
}

/** Throws `invalid_argument` unless the content type is safe to send in an HTTP header. */
export function checkContentType(contentType: string | undefined): void {
  if (contentType === undefined || /^[\x20-\x7e]{1,255}$/.test(contentType)) return;
  throw refusal('content_type', 'content_type must be 1 to 255 printable ASCII characters');
}

function refusal(parameter: string, message: string): CairnError {
  return new CairnError('invalid_argument', message, { subject: { kind: 'parameter', id: parameter } });
}
