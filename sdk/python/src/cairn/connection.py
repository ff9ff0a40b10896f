"""Creates clients, with the defaults and the environment variables of the `cairn` command."""

import os
from collections.abc import Sequence
from typing import Any

from .async_client import AsyncClient
from .client import Client
from .config import ClientConfig

_DEFAULT_SERVER = "http://127.0.0.1:9000"


def connect(url: str | Sequence[str] | None = None, **options: Any) -> Client:
    """
    Returns a client, which opens connections as its calls need them. The options are the fields of `ClientConfig`.

    `url` may name several servers of one cluster, as a list or with commas. It defaults to `CAIRN_SERVER`, and then to
    port 9000 of this machine. `ca` defaults to `CAIRN_CA`, and without a `username`, `token` to `CAIRN_TOKEN`.
    """
    return Client(_config_of(url, options))


def connect_async(url: str | Sequence[str] | None = None, **options: Any) -> AsyncClient:
    """Like `connect`, for asynchronous code."""
    return AsyncClient(_config_of(url, options))


def _config_of(url: str | Sequence[str] | None, options: dict[str, Any]) -> ClientConfig:
    if url is None:
        url = os.environ.get("CAIRN_SERVER") or _DEFAULT_SERVER
    defaults: dict[str, Any] = {"accept_names": True, "ca": os.environ.get("CAIRN_CA") or None}
    if "username" not in options:
        defaults["token"] = os.environ.get("CAIRN_TOKEN") or None
    addresses = [address.strip() for address in url.split(",")] if isinstance(url, str) else url
    return ClientConfig(addresses, **defaults | options)
