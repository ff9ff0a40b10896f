"""An HTTP proxy that counts requests and the bytes of bodies, and can delay, damage, interrupt or replace responses."""

from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Condition, Thread

BARRIER_SECONDS = 200


class Proxy(ThreadingHTTPServer):
    request_queue_size = 64

    def __init__(self, upstream):
        super().__init__(("127.0.0.1", 0), Handler)
        self.upstream = upstream.removeprefix("http://")
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.reset()
        Thread(target=self.serve_forever, daemon=True).start()

    def reset(self):
        self.sent = self.received = 0
        self.paths = []
        self.delay = lambda path: None
        # Changes the body of each response. Making it shorter interrupts the response.
        self.alter = lambda path, body: body
        # A status, content type and body for the next request with this last path segment.
        self.replacements = {}

    def flip(self, part, size_min=0):
        """Flips a bit in the middle of each response whose path contains this text."""
        self.alter = lambda path, body: (
            flipped(body, len(body) // 2) if part in path and len(body) >= size_min else body
        )

    @contextmanager
    def at_most(self, request_count):
        before = len(self.paths)
        yield
        assert len(self.paths) - before <= request_count, self.paths[before:]

    @contextmanager
    def barrier(self, part, count, skip=0):
        """After `skip` requests whose path contains this text, delays the next `count` until all of them have arrived."""
        condition, arrived, timed_out = Condition(), -skip, False

        def delay(path):
            nonlocal arrived, timed_out
            with condition:
                arrived += part in path
                condition.notify_all()
                if part in path and not condition.wait_for(
                    lambda: timed_out or not 0 < arrived < count, BARRIER_SECONDS
                ):
                    timed_out = True

        self.delay = delay
        yield
        assert arrived >= count and not timed_out, f"fewer than {count} requests were concurrent"


def flipped(data, at):
    return data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :]


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def forward(self):
        proxy, body = self.server, self.read_body()
        proxy.sent += len(body)
        self.paths = proxy.paths
        self.paths.append(self.path)
        proxy.delay(self.path)
        if replacement := proxy.replacements.pop(self.path.rpartition("/")[2], None):
            status, content_type, content = replacement
            self.respond(status, [("content-type", content_type)], content)
            return
        with closing(HTTPConnection(proxy.upstream)) as upstream, suppress(ConnectionError):
            upstream.request(self.command, self.path, body or None, dict(without_framing(self.headers.items())))
            response = upstream.getresponse()
            if self.path.endswith("/HoldParts"):
                self.respond(response.status, response.getheaders(), response.read1(), is_endless=True)
                self.rfile.read()
            else:
                self.respond(response.status, response.getheaders(), response.read())

    do_GET = do_POST = do_PUT = do_DELETE = forward

    def read_body(self):
        if "transfer-encoding" not in self.headers:
            return self.rfile.read(int(self.headers.get("content-length", 0)))
        pieces = []
        while size := int(self.rfile.readline(), 16):
            pieces.append(self.rfile.read(size + 2)[:-2])
        self.rfile.readline()
        return b"".join(pieces)

    def respond(self, status, headers, body, is_endless=False):
        altered = body
        # A request that was abandoned before the last reset must not affect the next test.
        if self.paths is self.server.paths:
            altered = self.server.alter(self.path, body)
            self.server.received += len(altered)
        self.send_response_only(status)
        for name, value in [*without_framing(headers), ("content-length", len(body) + is_endless)]:
            self.send_header(name, value)
        self.end_headers()
        self.close_connection = len(altered) < len(body)
        self.wfile.write(altered)


def without_framing(headers):
    framing = ("host", "connection", "content-length", "transfer-encoding")
    return [(name, value) for name, value in headers if name.lower() not in framing]
