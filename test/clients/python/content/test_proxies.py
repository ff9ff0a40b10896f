"""The proxy variables. Requests go only to loopback: the test's proxy never connects to the host that they name."""

import asyncio
import os
import socket

import cairn
import pytest
from cairn.proxies import proxy_for

REMOTE = "http://cairn.test:9000"


@pytest.fixture(autouse=True)
def variables(monkeypatch):
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    return lambda **values: [monkeypatch.setenv(name, value) for name, value in values.items()]


@pytest.fixture
def dead():
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{bound.getsockname()[1]}"


@pytest.mark.parametrize(
    ("address", "no_proxy", "want"),
    [
        (REMOTE, "", "plain"),
        ("https://cairn.test", "", "secure"),
        *[(f"http://{host}", "", None) for host in ("127.1.2.3", "[::1]", "[::ffff:7f00:1]", "a.LOCALHOST.")],
        *[(REMOTE, entry, None) for entry in ("*", "a, Cairn.test", ".test", "cairn.test:9000", REMOTE)],
        (REMOTE, "airn.test,cairn.test:80,10.0.0.0/8", "plain"),
        ("http://10.1.2.3", "fd00::/8,10.0.0.0/8", None),
        ("http://10.1.2.3", "10.0.0.0/16", "plain"),
    ],
)
def test_the_choice_of_a_proxy(variables, address, no_proxy, want):
    variables(HTTP_PROXY="plain:1", HTTPS_PROXY="http://secure:2", ALL_PROXY="all:3", NO_PROXY=no_proxy)
    proxy = proxy_for(address)
    assert (proxy and proxy.url.host) == want


def test_loopback_is_direct(variables, server, dead):
    variables(HTTP_PROXY=dead, ALL_PROXY=f"socks5://{dead}")
    with cairn.connect(server.url, token=server.token, timeout=240) as client:
        assert client.get(client.put(b"direct")) == b"direct"


def test_requests_pass_the_proxy_and_its_refusal_names_it(variables, proxy):
    variables(HTTP_PROXY=proxy.url)
    proxy.replacements["f_0123456789ab"] = (407, "text/plain", b"log in")
    with cairn.connect(REMOTE, timeout=240) as client, pytest.raises(cairn.CairnError) as caught:
        client.delete("f_0123456789ab")
    assert proxy.paths == [f"{REMOTE}/api/v1/files/f_0123456789ab"]
    assert f"proxy {proxy.url.removeprefix('http://')}" in caught.value.message


def test_an_unreachable_proxy_is_named_without_its_password(variables, dead):
    variables(HTTP_PROXY=f"http://me:secret@{dead}")

    async def put():
        async with cairn.connect_async(REMOTE) as client:
            await client.put(b"lost")

    for call in (lambda: cairn.connect(REMOTE).put(b"lost"), lambda: asyncio.run(put())):
        with pytest.raises(cairn.CairnError, match=f"proxy {dead}") as caught:
            call()
        assert caught.value.error_code == "unavailable" and "secret" not in str(caught.value)


@pytest.mark.parametrize(("scheme", "says"), [("socks5", r"httpx\[socks\]"), ("ftp", "ALL_PROXY")])
def test_an_unusable_proxy_is_an_invalid_argument(variables, dead, scheme, says):
    variables(ALL_PROXY=f"{scheme}://{dead}")
    with pytest.raises(cairn.CairnError, match=says) as caught:
        cairn.connect(REMOTE)
    assert caught.value.error_code == "invalid_argument"
