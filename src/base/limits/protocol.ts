// Shared limits of requests and formats, on which clients and servers must agree. Browsers receive this group.

import { gib, kib, mib } from '../units.js';

export const protocolLimits = {
  listPageCountDefault: 1000,
  listPageCountMax: 10_000,
  historyMinutesMax: 24 * 60,
  historySampleMilliseconds: 10_000,
  /** Password length. The maximum allows a passphrase and adds no noticeable hashing cost. */
  passwordCharactersMin: 8,
  passwordCharactersMax: 1024,
  /** Items in one batch call. */
  batchItemsCountMax: 4096,
  /** Largest request of the methods that carry data, after decompression: a 16 MiB chunk plus framing. */
  requestMessageBytesMax: 16 * mib + 64 * kib,
  requestMessageFieldsCountMax: 524_288,
  /** Key records per response, each up to `keyRecordBytesMax` long. */
  keyRecordsInResponseCountMax: 128,
  /** Largest page of the lists that people read: accounts, tokens, named trees. */
  shortPageCountMax: 100,
  /** Largest average size of content-defined chunks, the same as in the Remote Execution API. */
  cdcAverageBytesMax: mib,
  /** Chunks per manifest leaf, and children per branch. Part of the format. */
  manifestRowsCountMax: 512,
  /** Height of a manifest, including its leaves. */
  manifestHeightMax: 5,
  /** Largest manifest node: a 24-byte header and 512 rows of 72 bytes. */
  manifestNodeBytesMax: 24 + 512 * 72,
  /** Largest page of the listings that have a cursor. */
  filesCursorPageCountMax: 1000,
  /** The patterns and paths that a version records as left out. A full page of versions must fit in one message. */
  treeOmissionsBytesMax: 16 * kib,
  /** The message of a tree's version, in UTF-8. */
  treeMessageBytesMax: 4 * kib,
  /** Grants of one account or token. */
  grantsCountMax: 64,
  /** Default lifetime of a signed link. */
  linkSeconds: 3600,
  /** Longest deadline that a caller may set: the limit of Node's timers. */
  callMillisecondsMax: 2 ** 31 - 1,
  /** Clients send a file of up to this size whole, in one request, whose response lists all its chunks. */
  smallFileBytesMax: mib,
  /** Largest blob. Larger files are split into chunks. */
  blobBytesMax: 1024 * gib,
  /** Longest path or link target in a tree, as on Linux file systems. */
  treePathBytesMax: 4096,
  /** Largest tree node. At most `packedBlobBytesMax` and `batchedBlobBytesMax`, so that nodes are small blobs. */
  treeNodeBytesMax: 64 * kib,
  /** Height of a tree, including its leaves. */
  treeHeightMax: 32,
  /** Smallest blob that a delta stores as shared chunks. */
  editedBlobBytesMin: 8 * mib,
} as const;
