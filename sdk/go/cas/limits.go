package cas

// Limits that are not configurable.
const (
	blobBytesMax    = 1<<53 - 1
	messageBytesMax = 4 << 20
	// The content in one message of an upload, and in one read of a local file.
	pieceBytes = 512 << 10
	// Concurrent reads or transfers of one call.
	concurrencyMax = 4
	// The tokens that one upload may use.
	transportTokensMax = 3

	// Larger blobs travel alone, and may be sent as deltas.
	batchedBlobBytesMax = 64 << 10
	batchItemsMax       = 4096
	batchBytesMax       = 2 << 20

	// The average chunk size grows to keep a chunk list near this length.
	deltaChunksMax = 1 << 20
	// A delta must copy at least one byte in this many.
	deltaRatioMax = 8
	// The server copies at most this many times the size of the base.
	deltaCopyFactorMax = 4
	// The content that one copy covers.
	deltaCopyBytesMax = 64 << 20

	treesPage      = 100
	nameBytesMax   = 255
	pathBytesMax   = 4096
	nodeBytesMax   = 64 << 10
	treeHeightMax  = 32
	treeEntriesMax = 10_000_000
	// The patterns and paths that a version records as left out, and what each counts beyond its length.
	omissionsBytesMax, omissionOverheadBytes = 16 << 10, 4
	// The versions whose omissions a Store remembers.
	recentVersionsMax = 256
	// The range of file times in a tree, in Unix milliseconds.
	fileTimeMin, fileTimeMax = -2_147_483_647_000, 15_032_385_535_000
)
