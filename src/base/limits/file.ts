// Shared limits of files, chunks, resumable uploads and archives.

import { kib, mib } from '../units.js';

export const fileLimits = {
  /** Bytes of an upload that are chunked and hashed per event loop turn. */
  uploadSliceBytes: mib,
  /** Longest file name, in UTF-8. */
  fileNameBytesMax: 1024,
  filesPageCountDefault: 20,
  filesPageCountMax: 100,
  /** Chunks listed in an upload's response. Also the default and maximum size of a page of chunks. */
  uploadChunksListedCountMax: 1000,
  /** Blob uploads that each thread keeps open between their calls. */
  openUploadsCountMax: 1024,
  /** Longest name by which a client identifies itself to an upload session. */
  uploadSenderCharactersMax: 64,
  /** After a request to an upload session has stalled this long, another request may take over the session. */
  uploadStalledMilliseconds: 5000,
  /** An upload session that has received nothing for this long is idle, and reserves no quota for its missing bytes. */
  uploadIdleMilliseconds: 10_000,
  /** Lifetime of an idle upload session, and of the record of a completed one. */
  uploadLifetimeMilliseconds: 24 * 3600 * 1000,
  /** Files whose digests one request looks up concurrently. */
  fileDigestsConcurrencyMax: 16,
  /** Ranges of one request, or chunks of one range, that are read concurrently. */
  rangeReadsConcurrencyMax: 16,
  /** Large files that a conversion between a folder and a tree handles concurrently. */
  convertedFilesConcurrencyMax: 2,
  /** GC roots whose references are marked per event loop turn. */
  rootsPerTurnCountMax: 16,
  /** Small pieces of an archive are coalesced up to this size before they are sent. */
  archivePieceBytes: 64 * kib,
} as const;
