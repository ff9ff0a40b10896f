"""Client configuration: addresses, credentials, timeouts and retries."""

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
    `master_addrs` lists the servers of one cluster as `HOST:PORT` or URLs, in order of preference.

    Authenticate with a `token`, or with `username` and `password`. Times are in seconds. `ca`, `cert` and `key` are
    paths of PEM files: a CA bundle that replaces the default CAs, and the client certificate and its private key.
    """

    master_addrs: Sequence[str]
    timeout: float = 30
    """The idle timeout of a request."""
    connect_timeout: float = 5
    retry_count: int = 3
    """How many times an idempotent call is retried after it has failed on every server."""
    retry_interval: float = 1
    """The initial retry delay. Retries use exponential backoff with jitter, up to 10 seconds."""
    max_connections: int = 16
    enable_cache: bool = False
    """Caches the results of `get_file_info`, and revalidates them with conditional requests."""
    cache_size: int = 1000
    compression: bool = False
    """Compresses uploads if that makes them smaller, and whole-file downloads."""
    token: str | None = field(default=None, repr=False)
    username: str | None = None
    password: str | None = field(default=None, repr=False)
    ca: str | None = None
    cert: str | None = None
    key: str | None = None
    accept_names: bool = False
    """Lets a method for one `file_id` take the file's name too. `connect` sets it."""


def addresses_of(config: ClientConfig) -> list[str]:
    """Returns the servers' URLs. Raises `InvalidParameter` for an invalid address."""
    if isinstance(config.master_addrs, str) or len(config.master_addrs) == 0:
        raise InvalidParameter("master_addrs must be a list with at least one address; cairn.connect takes a URL")
    return [_address(text) for text in config.master_addrs]


def _address(text: str) -> str:
    url = text if "://" in text else f"http://{text}"
    try:
        parts = urlsplit(url)
        is_address = parts.scheme in ("http", "https") and parts.hostname is not None and parts.port != 0
    except ValueError:
        is_address = False
    if not is_address:
        raise InvalidParameter(f"{text!r} is not a server address: expected HOST:PORT or http://HOST:PORT")
    if "@" in parts.netloc:
        raise InvalidParameter(f"the address of {parts.hostname} must not contain a user name or password")
    return f"{parts.scheme}://{parts.netloc}{parts.path.rstrip('/')}"


def authorization_of(config: ClientConfig) -> dict[str, str]:
    """Returns the Authorization header, or no header if there are no credentials."""
    if config.token is not None:
        # A token read from a file usually ends with a newline.
        token = config.token.strip()
        if not (token.isascii() and token.isprintable()):
            raise InvalidParameter("the token contains invalid characters")
        return {"authorization": f"Bearer {token}"}
    if config.username is None:
        return {}
    if config.password is None:
        raise InvalidParameter(f"no password was given for {config.username}")
    if ":" in config.username:
        raise InvalidParameter("an account name must not contain a colon")
    pair = f"{config.username}:{config.password}".encode()
    return {"authorization": f"Basic {base64.b64encode(pair).decode()}"}


def tls_context_of(config: ClientConfig) -> ssl.SSLContext:
    if config.ca is None and config.cert is None and all(url.startswith("http:") for url in addresses_of(config)):
        # Loading the default CAs costs more than many requests. This context trusts no server.
        return ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    if config.ca is None:
        context = httpx.create_ssl_context()
    else:
        context = ssl.create_default_context(cafile=config.ca)
        # Like the other clients, accept a private CA without a key usage, as `openssl req -x509` makes by default.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    if config.cert is not None:
        context.load_cert_chain(config.cert, config.key)
    return context
