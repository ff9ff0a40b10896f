package files

import "time"

// Limits that are not configurable.
const (
	// The size of a response other than file content.
	responseBytesMax = 16 << 20
	// The size of the socket buffers.
	readBytes = 256 << 10
	// How much of a non-seekable stream is buffered until the server acknowledges it.
	partBytes = 8 << 20
	// How much of a downloaded chunk is withheld until it is verified. Default chunks are at most 2 MiB.
	heldBackBytesMax = 4 << 20
	// Shorter bodies are not worth compressing.
	compressBytesMin = 1 << 10

	manifestLevelMax = 4
	batchFilesMax    = 1000
	listPage         = 100

	// The maximum retry delay.
	pauseMax = 10 * time.Second
	// Consecutive transfer attempts without progress.
	stallsMax = 5
	// Attempts to resume an upload that another process is also resuming.
	resumedUploadsMax = 3
)
