// The media type of stored content, by the extension of its name.

import { extname } from 'node:path';
import { contentType } from 'mime-types';

export function contentTypeOf(name: string): string {
  return contentType(extname(name)) || 'application/octet-stream';
}
