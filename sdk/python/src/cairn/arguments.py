"""Argument validation. Failures raise `InvalidParameter` with the argument's name."""

from typing import SupportsIndex

from .errors import InvalidParameter


def wrong_argument(name: str, problem: str) -> InvalidParameter:
    return InvalidParameter(f"{name} {problem}", None, {"parameter": name})


def check_text(value: object, name: str) -> str:
    if not isinstance(value, str):
        raise wrong_argument(name, f"must be a str, not {type(value).__name__}")
    try:
        value.encode()
    except UnicodeEncodeError:
        raise wrong_argument(name, f"is not valid Unicode: {value!r}") from None
    return value


def check_bytes(value: object, name: str) -> memoryview:
    """Returns the bytes of any buffer object, such as an `array`. Copies them only if they are not contiguous."""
    if isinstance(value, str):
        raise wrong_argument(name, "is text: encode it, open a file with 'rb', or give a pathlib.Path for a file")
    try:
        view = memoryview(value)  # type: ignore[arg-type]
    except TypeError, ValueError:
        raise wrong_argument(name, f"must be bytes, not {type(value).__name__}") from None
    if view.format == "O":
        raise wrong_argument(name, "is an array of Python objects, not of bytes")
    try:
        return view.cast("B")
    except TypeError, ValueError:
        return memoryview(view.tobytes())


def check_count(value: SupportsIndex, name: str) -> int:
    if not hasattr(value, "__index__") or int(value) < 0:
        raise wrong_argument(name, f"must be an integer that is not negative, not {value!r}")
    return int(value)
