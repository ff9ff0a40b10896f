"""Limits that are not configurable."""

KIB = 1024
MIB = 1024 * KIB

ANSWER_BYTES_MAX = 16 * MIB
"""The size of a response other than file content."""

PIECE_BYTES = 256 * KIB
"""The size of one socket write or file read."""

SINGLE_WRITE_BYTES_MAX = 64 * KIB
"""An upload of up to this size is written together with its head."""

WRITE_BATCH_BYTES = 2 * MIB
"""How much of a download is written in one step, which costs the asynchronous client a change of threads."""

DIRECT_BYTES_MIN = 4 * MIB
"""The remaining body size from which direct socket reads are worth losing the connection afterwards."""

DIRECT_RANGE_BYTES_MIN = 64 * MIB
"""The same for a range, which is usually followed by another."""

SMALL_FILE_BYTES_MAX = MIB
"""A file of up to this size travels whole, in one request."""

FILE_NAME_BYTES_MAX = 1024

SKIPPED_CALLS = 100
"""Calls that skip the direct route once its fallback was needed. The next one tries again, since servers get upgraded."""

PART_BYTES = 8 * MIB
"""How much of a non-seekable stream is buffered until the server acknowledges it."""

PART_BYTES_MAX = 256 * MIB
"""A session's parts begin at `PART_BYTES`, and double up to this size."""

FAST_PART_SECONDS = 4
"""Only faster parts double, because a session looks idle while a proxy buffers its part."""

REFUSED_PART_BYTES_MIN = 16 * KIB
"""A part of this size that is refused as too large fails the upload."""

PROXIED_PART_BYTES = MIB
"""nginx's default limit for a body."""

HELD_BACK_BYTES_MAX = 4 * MIB
"""How much of a downloaded chunk is withheld until it is verified. Default chunks are at most 2 MiB."""

MANIFEST_LEVEL_MAX = 4

COMPRESS_BYTES_MIN = KIB
"""Shorter bodies are not worth compressing."""

BATCH_FILES_MAX = 1000
BATCH_HEAD_BYTES_MAX = 16 * KIB

PAUSE_SECONDS_MAX = 10.0
"""The maximum retry delay."""

LIVENESS_PROBES_MAX = 10
"""The timeouts that a slow call may outlast. A server can be alive although the call is stuck."""
STANDSTILLS_MAX = 5
"""Consecutive transfer attempts without progress."""
SAVE_WAITS_MAX = 12
"""The pauses for which a client waits until the server has saved the beginning of a broken request."""
DELTA_BREAKS_MAX = 3
"""A delta that breaks this often without progress, while its session responds, probably meets a proxy that refuses it."""

RESUMED_UPLOADS_MAX = 3
"""Attempts to resume an upload that another process is also resuming."""

SESSIONS_PAGE = 100

LIST_PAGE = 100

CURSOR_PAGE = 1000
"""The server's limit for a listing with a cursor."""

LISTED_PER_WANTED_MAX = 32
"""How many entries of a listing are worth saving one lookup."""

DIGESTS_MAX = 4096
"""Digests or blobs per call."""

SMALL_BYTES_MAX = 256 * KIB
"""Larger content may be sent as a delta."""

BATCH_ITEM_BYTES_MAX = MIB
"""Larger content is streamed in a request of its own."""

BATCH_BYTES_MAX = 2 * MIB

IN_FLIGHT_BYTES_MAX = 16 * MIB
TRANSFERS_MAX = IN_FLIGHT_BYTES_MAX // BATCH_BYTES_MAX
"""The concurrent batches, streams or slices of one call."""

SHORT_REQUESTS_MAX = 16
"""The concurrent lookups or ranges of one call."""

DELTAS_MAX = 4
"""The concurrent deltas of one call. Each holds a chunk list, of which a server computes four at a time."""

SLICE_STEP_BYTES = 4 * MIB
"""How much of a slice is verified in one step. Hashing is faster with many inputs."""

NUMPY_INPUTS_MIN = 384
"""The number of hash inputs from which NumPy is faster than Python's integers."""

DELTA_CHUNK_BYTES_MIN = 16 * KIB
DELTA_CHUNK_BYTES_MAX = MIB
DELTA_CHUNKS_MAX = 2**18
"""The average chunk size doubles for content that would have more chunks."""

EDITED_BLOB_BYTES_MIN = 8 * MIB
"""From this size, a server may store the delta of a blob as shared chunks."""

UNSHARED_COPY_BYTES = MIB
"""At each end of a copy, about one stored chunk differs."""

DAMAGED_BASE_ATTEMPTS_MAX = 4
"""Each attempt at a blob's delta finds one damaged chunk of its base."""

DELTA_RATIO_MAX = 8
"""A base is compared only up to this many times the size of the new content."""

DELTA_COPY_FACTOR_MAX = 4
"""The server's limit on all copies together, as a multiple of the size of the base."""

DELTA_COPY_BYTES_MIN = 4 * KIB
DELTA_RANGES_MAX = 1024
STORED_CHUNKS_MAX = 2**22
"""The server's limits on a copy that does not end the content, on the ranges of a call, and on a file's chunk list."""

LOOKED_UP_BYTES_MIN = 16 * MIB
"""From this size, the upload of a file without a base looks for its chunks in the whole store."""

STORE_SAMPLE_UNIT_BYTES = 8 * MIB
"""A sample for that lookup has the square root of the size in these units as its number of windows, but at least two."""

SAMPLE_MATCHES_MIN = 2
"""The chunks of that sample that the server must have. A single one may be empty space."""

STEP_CHUNKS_MAX = 1024
"""The stored chunks that one step of a delta names."""

SAMPLED_BYTES_MIN = 64 * MIB
SAMPLE_WINDOW_CHUNKS = 8
SAMPLE_RUNS = 32
SAMPLE_RATIO_MIN = 12
"""Large content is first compared by a sample: this many runs, but at most one byte in this many."""

RANGE_WINDOWS_MIN = 8
RANGE_WINDOWS_MAX = 256
RANGE_SAMPLE_RATIO_MIN = 32
"""A sample of a base's spare ranges has this many windows, and at most one byte in this many."""

WINDOWS_PER_MATCH_MAX = 8
"""The ranges are listed if the content has one chunk of the sample for this many windows."""

FILE_TIME_TICK_SECONDS = 0.1
COARSE_FILE_TIME_TICK_SECONDS = 2.0
WRITEBACK_SECONDS = 70.0
"""A write may leave a file's times unchanged for a tick after the last, or through a memory mapping until its writeback."""

DELTA_DATA_BYTES_MAX = MIB
DELTA_COPY_BYTES_MAX = 64 * MIB
"""The new bytes, or the copied bytes, of one message."""

COPY_BYTES_PER_SECOND_MIN = 10 * MIB
"""The server is silent while it copies from a base, so the timeout grows by the time that takes at this rate."""

TREE_NAME_BYTES_MAX = 255
TREE_PATH_BYTES_MAX = 4096
TREE_NODE_BYTES_MAX = 64 * KIB
TREE_HEIGHT_MAX = 32
TREE_ENTRIES_MAX = 10_000_000
# The patterns and paths that a version records as left out, and what each counts beyond its length.
IGNORE_FILE_BYTES_MAX = 1024 * KIB
TREE_MESSAGE_BYTES_MAX = 4 * KIB
TREE_OMISSIONS_BYTES_MAX = 16 * KIB
TREE_OMISSION_OVERHEAD_BYTES = 4
TREE_TIME_MS_MIN = -2_147_483_647_000
TREE_TIME_MS_MAX = 15_032_385_535_000

LINKS_FOLLOWED_MAX = 40

NODES_CACHED_MAX = 256
"""Nodes of trees and manifests, each of at most 64 KiB."""

NODES_DECODED_MAX = 32
"""Nodes of trees whose rows the process keeps."""

RESUMABLE_BLOB_BYTES_MIN = 4 * MIB
"""A server keeps no smaller upload open."""

SYNC_ROUNDS_MAX = 3
"""Attempts to name a tree whose blobs are collected in the meantime."""

FILE_IDS_CACHED_MAX = 256
FILE_VERSIONS_CACHED_MAX = 1024

BURST_WRITES_MIN = 8
BURST_WRITES_MAX = 10_000
BURST_SECONDS = 10.0
"""After this many writes, a file system remembers the names in their folder, for at most so many writes and seconds."""

EMPTY_DIRECTORIES_MAX = 10_000
"""A file system forgets the directories of `mkdir` once it has this many."""

OVERREAD_BYTES_MIN = 16 * KIB
OVERREAD_DIVISOR = 4
"""Each end of a read extends to the end of its chunk or blob if that adds at most this many bytes, or this fraction of the read."""

READ_AHEAD_BYTES_MAX = 4 * MIB

KEPT_READS_MAX = 64
KEPT_READ_BYTES_MAX = 128 * KIB
"""An open file keeps the blocks of this many requests, each of at most this size."""

FILE_BLOCK_BYTES = 64 * KIB
"""The unit of fsspec's `readline`, and of its optional caches."""
