// What a version stores beside its content. The attributes travel as one object. Each place that encodes or decodes them
// names all, so a new attribute does not compile until it is stored.

import type { Writer } from '../../base/names/writer.js';
import type { S3Headers } from './s3-headers.js';

export interface VersionAttributes {
  /** As given by the uploader, if at all. */
  readonly contentType: string | undefined;
  readonly writer: Writer | undefined;
  /** Undefined unless the version was written through S3. */
  readonly s3Headers: S3Headers | undefined;
}

/** What is left of the attributes once an encoder has taken all. */
export type NoAttributes = Record<string, never>;

/** Separates the attributes from a call's other options. */
export function splitAttributes<Options extends Partial<VersionAttributes>>({
  contentType,
  writer,
  s3Headers,
  ...others
}: Options) {
  const attributes: VersionAttributes = { contentType, writer, s3Headers };
  return { attributes, others };
}
