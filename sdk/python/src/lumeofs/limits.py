"""Limits that are not configurable."""

KIB = 1024
MIB = 1024 * KIB

ANSWER_BYTES_MAX = 16 * MIB
"""The size of a response other than file content."""

PIECE_BYTES = 256 * KIB
"""The size of one socket write or file read."""

DIRECT_BYTES_MIN = 4 * MIB
"""The remaining body size from which direct socket reads are worth losing the connection afterwards."""

PART_BYTES = 8 * MIB
"""How much of a non-seekable stream is buffered until the server acknowledges it."""

HELD_BACK_BYTES_MAX = 4 * MIB
"""How much of a downloaded chunk is withheld until it is verified. Default chunks are at most 2 MiB."""

MANIFEST_LEVEL_MAX = 4

COMPRESS_BYTES_MIN = KIB
"""Shorter bodies are not worth compressing."""

BATCH_FILES_MAX = 1000
BATCH_HEAD_BYTES_MAX = 16 * KIB

PAUSE_SECONDS_MAX = 10.0
"""The maximum retry delay."""

STANDSTILLS_MAX = 5
"""Consecutive transfer attempts without progress."""

RESUMED_UPLOADS_MAX = 3
"""Attempts to resume an upload that another process is also resuming."""

SESSIONS_PAGE = 100

LIST_PAGE = 100

DIGESTS_MAX = 4096
"""Digests or blobs per call."""

BATCHED_BLOB_BYTES_MAX = 256 * KIB
"""Larger blobs get a request of their own, and may be sent as a delta."""

BLOB_BATCH_BYTES_MAX = 2 * MIB

SLICE_BYTES_MAX = 4 * MIB
"""How much of a range is fetched and verified in one step."""

NUMPY_INPUTS_MIN = 384
"""The number of hash inputs from which NumPy is faster than Python's integers."""

DELTA_CHUNK_BYTES_MIN = 16 * KIB
DELTA_CHUNK_BYTES_MAX = MIB
DELTA_CHUNKS_MAX = 2**18
"""The average chunk size doubles for content that would have more chunks."""

DELTA_RATIO_MAX = 8
"""A base is compared only up to this many times the size of the new content."""

DELTA_COPY_FACTOR_MAX = 4
"""The server's limit on all copies together, as a multiple of the size of the base."""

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
TREE_OMISSIONS_BYTES_MAX = 16 * KIB
TREE_OMISSION_OVERHEAD_BYTES = 4
TREE_TIME_MS_MIN = -2_147_483_647_000
TREE_TIME_MS_MAX = 15_032_385_535_000

LINKS_FOLLOWED_MAX = 40

NODES_CACHED_MAX = 256
"""Nodes of trees and manifests, each of at most 64 KiB."""

SYNC_ROUNDS_MAX = 3
"""Attempts to name a tree whose blobs are collected in the meantime."""

READ_AHEAD_BYTES_MAX = 4 * MIB

FILE_BLOCK_BYTES = 64 * KIB
"""The unit of fsspec's `readline`, and of its optional caches."""
