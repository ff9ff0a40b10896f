// Where an argument may also be content, a local file is a `file:` URL. Unlike a string or a plain object, that cannot
// come from parsed input, which would let the input choose a file.

import { fileURLToPath } from 'node:url';
import { wrongArgument } from '../arguments.js';

export function pathArgument(url: URL, name: string): string {
  try {
    return fileURLToPath(url);
  } catch {
    throw wrongArgument(name, 'must be the URL of a local file, as pathToFileURL returns it');
  }
}
