"""A real server with accounts, and a proxy in front of it. CAIRN_PROGRAM is the path of bin/cairn."""

import json
import os
import re
import subprocess
from contextlib import closing
from http.client import HTTPConnection

import fsspec
import pytest
from lumeofs import Client, ClientConfig
from proxy import Proxy

PASSWORD = "a long test password"


def pytest_addoption(parser):
    parser.addoption("--all-globs", action="store_true", help="run all glob edge cases of fsspec's suite")


def pytest_collection_modifyitems(config, items):
    """fsspec repeats its slow glob cases for get, put and copy. By default, every fifth of them runs."""
    if not config.getoption("--all-globs"):
        globs = [item for item in items if "glob_edge_cases" in item.name]
        items[:] = [item for item in items if item not in globs or item in globs[::5]]


class Server:
    def __init__(self, directory):
        self.env = {name: value for name, value in os.environ.items() if not name.startswith("CAIRN_")}
        self.env |= {"XDG_CACHE_HOME": f"{directory}/cache", "XDG_CONFIG_HOME": f"{directory}/config"}
        self.program = ["node", os.environ["CAIRN_PROGRAM"]]
        options = ["--listen", "127.0.0.1:0", "--durability", "memory", "--workers", "0", "--data", directory / "data"]
        self.process = subprocess.Popen([*self.program, "serve", *options], env=self.env, stdout=subprocess.PIPE)

    def set_up(self):
        self.url = self.env["CAIRN_SERVER"] = re.search(r"http://[\d.:]+", self.process.stdout.readline().decode())[0]
        self.password = self.env["CAIRN_PASSWORD"] = PASSWORD
        self.cairn("user", "add", "root", "--role", "admin")
        self.token = self.env["CAIRN_TOKEN"] = self.cairn("token", "create", "--user", "root")

    def request(self, method, path, body=None):
        """Costs far less than a command."""
        headers = {"authorization": f"Bearer {self.token}", "content-type": "application/json"}
        with closing(HTTPConnection(self.url.removeprefix("http://"))) as connection:
            connection.request(method, path, body and json.dumps(body), headers)
            response = connection.getresponse()
            assert response.status < 300, response.read()
            return response.read()

    def call(self, method, message):
        return json.loads(self.request("POST", f"/cairn.v1.{method}", message))

    def remove_blob(self, digest):
        self.request("DELETE", f"/blobs/{str(digest).removeprefix('blake3:')}?force=true")

    def remove_tree(self, name):
        self.request("POST", "/cairn.v1.TreeService/DeleteNamedTree", {"name": name})

    def cairn(self, *args):
        return subprocess.check_output([*self.program, *args], env=self.env, input=PASSWORD, text=True).strip()


@pytest.fixture(scope="session")
def server(tmp_path_factory):
    server = Server(tmp_path_factory.mktemp("server"))
    try:
        server.set_up()
        yield server
    finally:
        server.process.kill()
        server.process.wait()


@pytest.fixture(scope="session")
def shared_proxy(server):
    with Proxy(server.url) as proxy:
        yield proxy
        proxy.shutdown()


@pytest.fixture
def proxy(shared_proxy):
    shared_proxy.reset()
    return shared_proxy


@pytest.fixture(scope="session")
def options(server, shared_proxy):
    """One connection, so that a call that leaks or nests one cannot pass."""
    return {
        "master_addrs": [shared_proxy.url],
        "token": server.token,
        "timeout": 240,
        "connect_timeout": 240,
        "retry_interval": 0,
        "max_connections": 1,
    }


@pytest.fixture
def client(options, proxy):
    with Client(ClientConfig(**options)) as client:
        yield client


@pytest.fixture
def storage_options(options):
    return {"server" if name == "master_addrs" else name: value for name, value in options.items()}


@pytest.fixture
def fs(storage_options, proxy):
    return fsspec.filesystem("cairn", **storage_options)
