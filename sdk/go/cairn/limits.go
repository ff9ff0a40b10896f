package cairn

// Limits that are not configurable.
const (
	blobBytesMax    = 1<<53 - 1
	messageBytesMax = 4 << 20
	// The content in one message of an upload, and in one read of a local file.
	pieceBytes = 512 << 10
	// The files that one call hashes concurrently.
	scansMax = 4
	// The content that one call has in flight, and so its concurrent batches or streams.
	inFlightBytesMax = 16 << 20
	transfersMax     = inFlightBytesMax / batchBytesMax
	// The concurrent deltas of one call. Each holds a chunk list, of which a server computes four at a time.
	deltasMax = 4
	// A server keeps no smaller upload open.
	resumableBlobBytesMin = 4 << 20
	// The tokens that one upload may use.
	transportTokensMax = 3

	// Larger blobs may be sent as deltas, and are streamed unless they share a batch.
	smallBlobBytesMax = 64 << 10
	// Larger blobs always travel alone.
	batchedBlobBytesMax = 1 << 20
	batchItemsMax       = 4096
	batchBytesMax       = 2 << 20

	// The average chunk size grows to keep a chunk list near this length.
	deltaChunksMax = 1 << 20
	// A delta must copy at least one byte in this many.
	deltaRatioMax = 8
	// From this size, a server may store the delta of a blob as shared chunks.
	editedBlobBytesMin = 8 << 20
	// At each end of a copy, about one stored chunk differs.
	unsharedCopyBytes = 1 << 20
	// Each attempt at a blob's delta finds one damaged chunk of its base.
	damagedBaseAttemptsMax = 4
	// The server copies at most this many times the size of the base.
	deltaCopyFactorMax = 4
	// The server is silent while it reads what a delta does not send, so the timeout grows by the time that takes at this rate.
	copyBytesPerSecondMin = 10 << 20
	// The content that one copy covers.
	deltaCopyBytesMax = 64 << 20
	// The server's limits on a copy that does not end the content, on the ranges of a call, and on a file's chunk list.
	deltaCopyBytesMin, deltaRangesMax, storedChunksMax = 4 << 10, 1024, 1 << 22
	// Large content is first compared by a sample: this many runs, but at most one byte in this many.
	sampledBytesMin, sampleRuns, sampleRatioMin = 64 << 20, 32, 12
	// From this size, the upload of a file without a base looks for its chunks in the whole store.
	lookedUpBytesMin = 16 << 20
	// A sample for that lookup has the square root of the size in these units as its number of windows, but at least two.
	storeSampleUnitBytes = 8 << 20
	// The chunks of that sample that the server must have. A single one may be empty space.
	sampleMatchesMin = 2
	// The stored chunks that one step names.
	stepChunksMax = 1024
	// The length of a window of a sample, in average chunks.
	sampleWindowChunks = 8
	// A sample of a base's spare ranges has this many windows, and at most one byte in this many.
	rangeWindowsMin, rangeWindowsMax, rangeSampleRatioMin = 8, 256, 32
	// The ranges are listed if the content has one chunk of the sample for this many windows.
	windowsPerMatchMax = 8

	treesPage           = 100
	nameBytesMax        = 255
	pathBytesMax        = 4096
	ignoreFileBytesMax  = 1 << 20
	treeMessageBytesMax = 4 << 10
	nodeBytesMax        = 64 << 10
	treeHeightMax       = 32
	treeEntriesMax      = 10_000_000
	// The patterns and paths that a version records as left out, and what each counts beyond its length.
	omissionsBytesMax, omissionOverheadBytes = 16 << 10, 4
	// The versions whose omissions a Store remembers.
	recentVersionsMax = 256
	// The range of file times in a tree, in Unix milliseconds.
	fileTimeMin, fileTimeMax = -2_147_483_647_000, 15_032_385_535_000
)
