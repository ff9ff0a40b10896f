"""Chooses a server's forward proxy from the environment. httpx's own choice would include loopback addresses."""

from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network
from urllib.request import getproxies

import httpx

from .errors import InvalidParameter


def proxy_for(address: str) -> httpx.Proxy | None:
    """None for a direct connection. Raises `InvalidParameter` if the proxy's URL is invalid."""
    url, variables = httpx.URL(address), getproxies()
    scheme = url.scheme if variables.get(url.scheme) else "all"
    given = variables.get(scheme)
    exceptions = variables.get("no", "").lower().replace(",", " ").split()
    if not given or _is_loopback(url.host) or any(_covers(entry, url) for entry in exceptions):
        return None
    try:
        return httpx.Proxy(given if "://" in given else f"http://{given}")
    except ValueError, httpx.InvalidURL:
        # The value, which the cause would quote, may contain a password.
        raise InvalidParameter(f"{scheme.upper()}_PROXY must be an http://, https:// or socks5:// URL") from None


def _ip_of(host: str) -> IPv4Address | IPv6Address | None:
    try:
        address = ip_address(host)
    except ValueError:
        return None
    return getattr(address, "ipv4_mapped", None) or address


def _is_loopback(host: str) -> bool:
    address = _ip_of(host)
    return f".{host.rstrip('.')}".endswith(".localhost") if address is None else address.is_loopback


def _covers(entry: str, url: httpx.URL) -> bool:
    """An entry of `NO_PROXY` is `*`, a CIDR range, or a host with its subdomains and an optional port."""
    entry = entry.removeprefix(f"{url.scheme}://").removeprefix("all://")
    address = _ip_of(url.host)
    if address is not None and "/" in entry:
        try:
            return address in ip_network(entry, strict=False)
        except ValueError:
            return False
    host = f"[{url.host}]" if ":" in url.host else url.host
    names = (url.host, host, f"{host}:{url.port or (443 if url.scheme == 'https' else 80)}")
    return entry == "*" or any(f".{name}".endswith(f".{entry.lstrip('*.')}") for name in names)
