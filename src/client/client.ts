// The entry of the library for Node: `import { connect } from 'cairn'`. The one for browsers is browser.ts.

export { type BlobHash, type Digest, formatHash, parseHash, toDigest } from '../base/digest.js';
export { CairnError, type ErrorCode } from '../base/errors.js';
export type { TreeItem } from '../tree/tree-item.js';
export type { AccountClient } from './account-client.js';
export type { DigestInput, HashInput } from './arguments.js';
export type { PutOptions, PutResult, StoredStat, TreeCheck } from './blob-client.js';
export type { BlockClient, BlockVersion, NumberedBlock } from './block-client.js';
export { CairnClient } from './cairn-client.js';
export type { ClusterClient, ServerNode } from './cluster-client.js';
export { connect } from './connect.js';
export type { ConnectOptions } from './connect-options.js';
export type { BytesInput, ContentInput } from './content-argument.js';
export { digestBlob } from './digest-blob.js';
export type { EventClient, ServerEvent } from './event-client.js';
export type { UploadFileOptions } from './files/basic-file-client.js';
export type { BatchDownloaded, BatchUploaded } from './files/batch.js';
export { FileClient, type FileClientOptions } from './files/file-client.js';
export type { FileDetails, FileEntry, UploadedFile } from './files/file-shapes.js';
export type { NamedTree, NamedTreeClient } from './named-tree-client.js';
export type { PublishedRecord } from './publication.js';
export type { PutItem, PutSummary } from './put-many.js';
export type { ReadOptions } from './read-options.js';
export type { NameUsage, Pin, RetentionClient } from './retention-client.js';
export type { StoredTree } from './stored-tree.js';
export type { FollowedRecord, StreamClient, StreamStatus } from './stream-client.js';
