package files

import "time"

// Limits that are not configurable.
const (
	// The size of a response other than file content.
	responseBytesMax = 16 << 20
	// The size of the socket buffers.
	readBytes = 256 << 10
	// How much of a non-seekable stream is buffered until the server acknowledges it.
	// It is also the size of a session's first part. Parts then double up to partBytesMax.
	partBytes    = 8 << 20
	partBytesMax = 256 << 20
	// Only faster parts double, because a session looks idle while a proxy buffers its part.
	fastPartTime = 4 * time.Second
	// A part of this size that is refused as too large fails the upload.
	refusedPartBytesMin = 16 << 10
	// nginx's default limit for a body.
	proxiedPartBytes = 1 << 20
	// How much of a downloaded chunk is withheld until it is verified. Default chunks are at most 2 MiB.
	heldBackBytesMax = 4 << 20
	// The pieces of that size which one download hashes concurrently.
	hashedPiecesMax = 6
	// The memory that Download reserves because a response announces it.
	reservedBytesMax = 1 << 30
	// A body of up to this size is written together with its header, and the idle timer does not see its progress.
	shortBodyBytesMax = 64 << 10
	// Shorter bodies are not worth compressing.
	compressBytesMin = 1 << 10

	manifestLevelMax = 4
	nameBytesMax     = 1024
	batchFilesMax    = 1000
	listPage         = 100

	// Calls that skip the direct route once its fallback was needed. The next one tries again, since servers get upgraded.
	skippedCalls = 100
	// The maximum retry delay.
	pauseMax = 10 * time.Second
	// The timeouts that a slow call may outlast. A server can be alive although the call is stuck.
	livenessProbesMax = 10
	// Consecutive transfer attempts without progress.
	stallsMax = 5
	// A delta that breaks this often without progress, while its session responds, probably meets a proxy that refuses it.
	deltaBreaksMax = 3
	// Attempts to resume an upload that another process is also resuming.
	resumedUploadsMax = 3
)
