// Encodes files as a streaming `multipart/form-data` body (RFC 7578).

import { CairnError } from '../../base/errors.js';
import type { Random } from '../../base/random.js';
import { uniqueName } from '../../base/random.js';
import { stringArgument } from '../arguments.js';
import { type ContentInput, sourceArgument } from '../content-argument.js';
import { failingAsSource } from '../transport/error-codes.js';

/** A file to store, of any length. A stream is not read until the preceding files have been sent. */
export interface NamedContent {
  readonly name: string;
  readonly content: ContentInput;
  readonly contentType?: string | undefined;
}

export interface Form {
  readonly contentType: string;
  readonly body: AsyncIterable<Uint8Array>;
}

/** Throws `invalid_argument` for a name or type that a form cannot carry. The body rethrows errors of the streams. */
export function formOf(files: readonly NamedContent[], random: Random): Form {
  const boundary = uniqueName(random);
  const contents = files.map((file, index) => {
    stringArgument(file?.name, `files[${index}].name`);
    return sourceArgument(file.content, `files[${index}].content`);
  });
  const heads = files.map((file) => Buffer.from(`--${boundary}\r\n${headOf(file)}\r\n\r\n`));
  async function* body(): AsyncGenerator<Uint8Array> {
    for (const [i, content] of contents.entries()) {
      yield heads[i]!;
      if (content instanceof Uint8Array) yield content;
      else yield* failingAsSource(content);
      yield Buffer.from('\r\n');
    }
    yield Buffer.from(`--${boundary}--\r\n`);
  }
  return { contentType: `multipart/form-data; boundary=${boundary}`, body: body() };
}

function headOf({ name, contentType = '' }: NamedContent): string {
  if (Buffer.from(name).toString() !== name) {
    throw new CairnError('invalid_argument', `the name ${JSON.stringify(name)} is not valid Unicode`);
  }
  if (/[\r\n]/.test(name)) {
    throw new CairnError(
      'invalid_argument',
      'a form cannot carry a name with line breaks: upload this file separately',
    );
  }
  if (/[^\t\x20-\x7e]/.test(contentType)) {
    throw new CairnError('invalid_argument', `${JSON.stringify(contentType)} is not a valid content type`);
  }
  return [
    `Content-Disposition: form-data; name="file"; ${fileNameParameter(name)}`,
    `Content-Type: ${contentType || 'application/octet-stream'}`,
    // Signals that `%22` in the name is literal, not a browser's escape for a quote.
    'Content-Transfer-Encoding: binary',
  ].join('\r\n');
}

/** A quoted string cannot contain control characters, so such names use the RFC 8187 encoding. */
function fileNameParameter(name: string): string {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: the pattern detects them
  if (/[\x00-\x1f\x7f]/.test(name)) return `filename*=UTF-8''${encodeURIComponent(name).replaceAll("'", '%27')}`;
  return `filename="${name.replace(/["\\]/g, '\\$&')}"`;
}
