"""How a client finds its servers, who it is, and how patient it is."""

from __future__ import annotations

import base64
import ssl
from collections.abc import Sequence
from dataclasses import dataclass, field
from urllib.parse import urlsplit

import httpx

from .errors import InvalidParameter


@dataclass(frozen=True)
class ClientConfig:
    """
    `master_addrs` are `HOST:PORT` or URLs of servers of one cluster, in order of preference.

    Credentials are a `token`, or `username` and `password`. Times are seconds. `ca`, `cert` and `key` are paths of PEM
    files: the authority to trust instead of the usual ones, and the client's own certificate with its key.
    """

    master_addrs: Sequence[str]
    timeout: float = 30
    """How long a server may be silent."""
    connect_timeout: float = 5
    retry_count: int = 3
    """Attempts after each server has been asked once, for calls that may be made twice."""
    retry_interval: float = 1
    """The pause before such an attempt; it doubles up to ten seconds."""
    max_connections: int = 16
    enable_cache: bool = False
    """Remember what `get_file_info` said, and ask only whether it still holds."""
    cache_size: int = 1000
    compression: bool = False
    """Send gzip where that is shorter, and ask for it on whole downloads."""
    token: str | None = field(default=None, repr=False)
    username: str | None = None
    password: str | None = field(default=None, repr=False)
    ca: str | None = None
    cert: str | None = None
    key: str | None = None


def addresses_of(config: ClientConfig) -> list[str]:
    """The servers' URLs. Raises `InvalidParameter` for what is no address."""
    if isinstance(config.master_addrs, str) or len(config.master_addrs) == 0:
        raise InvalidParameter("master_addrs must be a list with at least one address")
    return [_address(text) for text in config.master_addrs]


def _address(text: str) -> str:
    url = text if "://" in text else f"http://{text}"
    try:
        parts = urlsplit(url)
        is_address = parts.scheme in ("http", "https") and parts.hostname is not None and parts.port != 0
    except ValueError:
        is_address = False
    if not is_address:
        raise InvalidParameter(f"{text!r} is no server address: expected HOST:PORT or http://HOST:PORT")
    if "@" in parts.netloc:
        raise InvalidParameter(f"a name and a password do not belong into the address of {parts.hostname}")
    return f"{parts.scheme}://{parts.netloc}{parts.path.rstrip('/')}"


def authorization_of(config: ClientConfig) -> dict[str, str]:
    """The header that says who calls, if anybody."""
    if config.token is not None:
        # A token that was read from a file ends with a line break.
        token = config.token.strip()
        if not (token.isascii() and token.isprintable()):
            raise InvalidParameter("the token has characters that no token has")
        return {"authorization": f"Bearer {token}"}
    if config.username is None:
        return {}
    if config.password is None:
        raise InvalidParameter(f"there is no password for {config.username}")
    if ":" in config.username:
        raise InvalidParameter("an account name has no colon")
    pair = f"{config.username}:{config.password}".encode()
    return {"authorization": f"Basic {base64.b64encode(pair).decode()}"}


def tls_context_of(config: ClientConfig) -> ssl.SSLContext:
    context = httpx.create_ssl_context() if config.ca is None else ssl.create_default_context(cafile=config.ca)
    if config.cert is not None:
        context.load_cert_chain(config.cert, config.key)
    return context
