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
