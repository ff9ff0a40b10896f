package client

import "time"

// Every limit that is no option.
const (
	// An answer that is no file.
	answerBytesMax = 16 << 20
	// What is read from a connection at once.
	readBytes = 256 << 10
	// What is kept of a stream that cannot be read again, until a server has it.
	partBytes = 8 << 20
	// Bytes of a downloaded chunk that wait for its check. Default chunks have at most 2 MiB.
	heldBackBytesMax = 4 << 20
	// Shorter bodies are not worth compressing.
	compressBytesMin = 1 << 10

	manifestLevelMax = 4
	batchFilesMax    = 1000
	sessionsPage     = 100

	// The longest pause before another attempt.
	pauseMax = 10 * time.Second
	// Attempts in a row at a transfer that bring no byte further.
	standstillsMax = 5
	// Attempts at an upload that another process is going on with, too.
	resumedUploadsMax = 3
)
