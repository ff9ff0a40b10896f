// Schemas shared by several routes of the LumeoFS API. One with an `$id` becomes a named OpenAPI component.

import { type TUnsafe, Type } from '@sinclair/typebox';
import { fileLimits } from '../../../base/limits/file.js';

/** RFC 3339, in UTC, to the second. */
export const time = Type.String({ format: 'date-time' });

export const count = Type.Integer({ minimum: 0 });

export const binary = Type.String({ format: 'binary' });

export const formFile = Type.String({
  ...binary,
  description: "The part's filename is the file's whole name, and its Content-Type is stored",
});

export const downloadHeaders = {
  range: 'One or more byte ranges',
  'if-range': 'Applies the ranges only if the file has this ETag',
  'if-match': 'Fails with 412 unless the file has this ETag',
  'if-none-match': 'Returns 304 if the file has this ETag',
  'cairn-want-manifest': 'With 1, the response for a file of up to 8 chunks has its manifest in Cairn-Manifest',
};

export const version = Type.Integer({ minimum: 1 });

export const versionQuery = Type.Object({ version: Type.Optional(version) });

export function oneOf<const Word extends string>(words: readonly Word[]): TUnsafe<Word> {
  return Type.Union(words.map((word) => Type.Literal(word))) as unknown as TUnsafe<Word>;
}

/** `page` starts at 1. A `page_size` above the maximum is clamped. */
export const pageQuery = {
  page: Type.Optional(Type.Integer({ minimum: 1, default: 1 })),
  page_size: Type.Optional(Type.Integer({ minimum: 1, default: fileLimits.filesPageCountDefault })),
};

/** Chunk lists have their own default `page_size`. */
export const chunksQuery = { ...pageQuery, page_size: Type.Optional(Type.Integer({ minimum: 1 })) };

/** The pagination fields of a list response. */
export const pageData = { total: count, page: Type.Integer({ minimum: 1 }), page_size: Type.Integer({ minimum: 1 }) };

export const errorBody = Type.Object(
  {
    code: Type.Integer({ minimum: 1001, maximum: 5002 }),
    message: Type.String(),
    error: Type.String(),
    details: Type.Object({ timestamp: time }, { additionalProperties: Type.String() }),
  },
  { $id: 'Error' },
);

export const purgeQuery = {
  purge: Type.Optional(Type.Boolean({ description: 'The file gets no grace period, so it cannot be restored' })),
};

export const s3Headers = Type.Optional(
  Type.Record(Type.String(), Type.String(), {
    description: 'The user metadata, content headers and MD5 (`cairn-md5`, not verified) that S3 returns',
  }),
);

export const ifExistsQuery = { if_exists: Type.Optional(oneOf(['version', 'fail'])) };
