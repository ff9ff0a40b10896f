"""The Protocol Buffers wire format. Trees need a canonical encoding, which the protobuf library does not guarantee."""

from ..errors import StorageError


def field(number: int, value: int | bytes | str | None) -> bytes:
    """Encodes one field, also if it is zero, or nothing for None. A message is the concatenation of its fields."""
    if value is None:
        return b""
    if isinstance(value, int):
        return _varint(number << 3) + _varint(value)
    data = value.encode() if isinstance(value, str) else value
    return _varint(number << 3 | 2) + _varint(len(data)) + data


class Message:
    """A decoded message. Absent fields have their default values. Malformed input raises `StorageError`."""

    def __init__(self, data: bytes) -> None:
        self._integers: dict[int, int] = {}
        self._strings: dict[int, list[bytes]] = {}
        at = 0
        while at < len(data):
            tag, at = _read_varint(data, at)
            number, kind = divmod(tag, 8)
            if kind == 0:
                self._integers[number], at = _read_varint(data, at)
            elif kind == 2:
                size, at = _read_varint(data, at)
                self._strings.setdefault(number, []).append(data[at : at + size])
                at += size
            elif kind in (1, 5):
                at += 8 if kind == 1 else 4
            else:
                raise _malformed()
        if at > len(data):
            raise _malformed()

    def has(self, number: int) -> bool:
        return number in self._integers or number in self._strings

    def integer(self, number: int) -> int:
        return self._integers.get(number, 0)

    def data(self, number: int) -> bytes:
        return self._strings.get(number, [b""])[-1]

    def text(self, number: int) -> str:
        try:
            return self.data(number).decode()
        except UnicodeDecodeError as error:
            raise _malformed() from error

    def texts(self, number: int) -> list[str]:
        try:
            return [data.decode() for data in self._strings.get(number, [])]
        except UnicodeDecodeError as error:
            raise _malformed() from error

    def message(self, number: int) -> Message:
        return Message(self.data(number))

    def messages(self, number: int) -> list[Message]:
        return [Message(data) for data in self._strings.get(number, [])]


def _varint(value: int) -> bytes:
    encoded = bytearray()
    while value > 127:
        encoded.append(value & 127 | 128)
        value >>= 7
    encoded.append(value)
    return bytes(encoded)


def _read_varint(data: bytes, at: int) -> tuple[int, int]:
    value = 0
    for index, byte in enumerate(data[at : at + 10]):
        value |= (byte & 127) << 7 * index
        if byte < 128:
            return value, at + index + 1
    raise _malformed()


def _malformed() -> StorageError:
    return StorageError("the data is not a valid Protocol Buffers message")
