// The library's entry point for browsers. It uses the same names as the Node entry point, and loads no Node modules.

export { type BlobHash, type Digest, formatDigest, parseHash, toDigest } from '../base/digest.js';
export { CairnError, type ErrorCode, type ErrorReason } from '../base/errors.js';
export type { DigestInput, HashInput } from './arguments.js';
export type { BrowserClient as CairnClient } from './browser/browser-client.js';
export { FileClient, type FileClientOptions } from './browser/browser-file-client.js';
export { connect } from './browser/connect.js';
export type { BrowserOptions as ConnectOptions } from './browser/fetch-caller.js';
export { type FileToStore, type StoreFilesOptions, storeFiles } from './browser/store-files.js';
export { type LinkUploadOptions, uploadToLink } from './browser/upload-to-link.js';
export type { DeletedFile, FileDetails, FileEntry } from './files/file-shapes.js';
export { formatHash } from './format-hash.js';
export type { ManagingClient as BlobClient } from './managing-client.js';
