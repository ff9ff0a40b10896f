// The library's entry point for Node: `import { connect } from 'cairn'`. Browsers use browser.ts.

/// <reference types="node" preserve="true" />

export { type BlobHash, type Digest, formatDigest, parseHash, toDigest } from '../base/digest.js';
export { CairnError, type ErrorCode, type ErrorReason } from '../base/errors.js';
export type { TreeOmissions } from '../base/names/tree-omissions.js';
export type { Writer } from '../base/names/writer.js';
export type { TreeItem } from '../format/tree/tree-item.js';
export type { DigestInput, HashInput } from './arguments.js';
export type { TreeCheck } from './blob-client.js';
export type { StoredStat } from './blob-inventory.js';
export type { PutOptions, PutResult } from './blob-writer.js';
export type { PutItem, PutSummary } from './blobs/put-many.js';
export type { StoredTree } from './blobs/stored-tree.js';
export { type LinkUploadOptions, uploadToLink } from './browser/upload-to-link.js';
export type { RestoreCacheOptions, RestoredCache } from './cache/restore-cache.js';
export type { SaveCacheOptions, SavedCache } from './cache/save-cache.js';
export { CairnClient } from './cairn-client.js';
export type { CheckedOutTree, CheckoutOptions } from './checkout/checkout.js';
export { connect } from './connect.js';
export type { BytesInput, ContentInput } from './content-argument.js';
export { digestBlob } from './digest-blob.js';
export type { GetOptions } from './directory-client.js';
export type { UploadFileOptions } from './files/basic-file-client.js';
export type { BatchDownloaded, BatchUploaded } from './files/batch.js';
export { FileClient, type FileClientOptions } from './files/file-client.js';
export type { DeletedFile, FileDetails, FileEntry, UploadedFile } from './files/file-shapes.js';
export { formatHash } from './format-hash.js';
export type { AccessClient, Link, LinkTarget, NamespaceInfo, NamespaceSettings } from './services/access-client.js';
export type { AccountClient } from './services/account-client.js';
export type { BlockClient, BlockVersion, NumberedBlock } from './services/block-client.js';
export type { ClusterClient, ServerNode } from './services/cluster-client.js';
export type { EventClient, ServerEvent } from './services/event-client.js';
export type { NamedTree, NamedTreeClient } from './services/named-tree-client.js';
export type { PublishedRecord } from './services/publication.js';
export type {
  CacheKey,
  CacheKeyState,
  CacheNamespace,
  CacheUsage,
  NameUsage,
  Pin,
  RetentionClient,
} from './services/retention-client.js';
export type { FollowedRecord, StreamClient, StreamStatus } from './services/stream-client.js';
export type { SyncedTree, SyncOptions } from './sync/sync.js';
export type { CompressionMode, ConnectOptions, Traffic } from './transport/connect-options.js';
export type { BaseInput } from './transport/delta-calls.js';
export type { ReadOptions } from './transport/read-options.js';
