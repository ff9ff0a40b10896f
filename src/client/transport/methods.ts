// Properties of RPC methods, derived from their paths (`/package.Service/Method`).

/** Methods that change nothing, or at most extend a lease. */
const reads =
  /\/(Get|List|Find|Extend|Stat|Check|Diff|Count|Range|Negotiate|Download|BatchRead|Read|StreamRead|Watch)\w*$/;
const idempotentWrites = /\/(Upload|BatchWrite|WriteCopies|Promote|StopStream|HoldContent|SaveEntry)$/;
/** Methods that transfer blobs or run full scans. */
const long =
  /\/(Download|Read|ReadSlice|ReadRanges|Assemble|Promote|StreamRead|Upload|Write|WriteCopy|WriteCopies|WriteKeys|ReadValue|WriteValues|UploadValue|SplitBlob|SpliceBlob|StreamWrite|Delete|CheckDelete|CheckTree|FindEntry|SaveEntry|SetNamedTree|AddPin|CompactHistory|ListDamagedBlobs|Verify|StopStream)$/;
const watches = /\/Watch\w*$/;
const streams =
  /\/(Download|ReadValue|ReadSlice|ReadRanges|Assemble|Promote|StreamRead|Watch\w*|HoldParts|CollectParts|GetFingerprints|MeasureNames|MeasureNamespaces|ListCacheKeys|ClearNamespace|CheckBlobs|ListDamagedBlobs|Fill|AwaitWrites|ShareHold|TakeBlob|RunSavingStep|ShareBlob|WriteChunked)$/;

/** Services that carry names and text, which compress well, unlike blobs and digests. */
const texts = /\.(Tree|Account|Meta|Member|Cluster|Event)Service\//;

/** Long-lived streams that may be idle indefinitely. */
const longLived = /\/(SyncEvents|MessageStream|Publish|Subscribe)$/;
/** Long-lived streams whose first response is immediate. */
const respondsImmediately = /\.StreamService\/(Publish|Subscribe)$/;

/** True if a call is safe to retry when its outcome is unknown. */
export function isIdempotent(method: string): boolean {
  return reads.test(method) || idempotentWrites.test(method);
}

export function isServerStreaming(method: string): boolean {
  return streams.test(method) || longLived.test(method);
}

/** Selects the idle timeout of a method. `never` means that an idle call is normal. */
export function idleTimeoutOf(method: string): 'short' | 'long' | 'never' {
  if (long.test(method)) return 'long';
  return watches.test(method) || longLived.test(method) ? 'never' : 'short';
}

export function mayStartEmpty(method: string): boolean {
  return idleTimeoutOf(method) === 'never' && !respondsImmediately.test(method);
}

/** True for the methods that carry the new chunks of a delta. */
export function carriesDelta(method: string): boolean {
  return /\.DeltaService\/(Assemble|ReadRanges)$/.test(method);
}

export function isWorthCompressing(method: string): boolean {
  return texts.test(method);
}
