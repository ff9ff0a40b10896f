"""Every limit of the client that is no option."""

KIB = 1024
MIB = 1024 * KIB

ANSWER_BYTES_MAX = 16 * MIB
"""An answer that is no file."""

PIECE_BYTES = 256 * KIB
"""What is written to a connection, or read from a file, at once."""

DIRECT_BYTES_MIN = 4 * MIB
"""The rest of an answer for which it is worth to give up the connection afterwards."""

PART_BYTES = 8 * MIB
"""What is kept of a stream that cannot be read again, until a server has it."""

HELD_BACK_BYTES_MAX = 4 * MIB
"""Bytes of a downloaded chunk that wait for its check. Default chunks have at most 2 MiB."""

MANIFEST_LEVEL_MAX = 4

COMPRESS_BYTES_MIN = KIB
"""Shorter bodies are not worth compressing."""

BATCH_FILES_MAX = 1000
BATCH_HEAD_BYTES_MAX = 16 * KIB

PAUSE_SECONDS_MAX = 10.0
"""The longest pause before another attempt."""

STANDSTILLS_MAX = 5
"""Attempts in a row at a transfer that bring no byte further."""

RESUMED_UPLOADS_MAX = 3
"""Attempts at an upload that another process is going on with, too."""

SESSIONS_PAGE = 100
