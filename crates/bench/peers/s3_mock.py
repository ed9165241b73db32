"""An S3 mock in memory, on loopback. It computes no checksums, so that it leaves the cores free."""

import re
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, unquote
from uuid import uuid4

Response = tuple[int, bytes | memoryview]


def xml(name: str, *content: object) -> str:
    return f"<{name}>{''.join(map(str, content))}</{name}>"


class S3Mock(ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.objects: dict[str, bytes] = {}
        self.uploads: dict[str, dict[int, bytes]] = {}
        self.delay_seconds, self.data_requests = 0.0, 0
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, request: object, client_address: object) -> None:
        """A node that stops resets its connections."""


class Handler(BaseHTTPRequestHandler):
    server: S3Mock
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def respond(self) -> None:
        time.sleep(self.server.delay_seconds)
        path, _, text = self.path.partition("?")
        key, query = unquote(path[1:].partition("/")[2]), dict(parse_qsl(text, True))
        self.server.data_requests += key.endswith(".parquet")
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.sent = {"ETag": '"0"', "Last-Modified": self.date_time_string()}
        status, content = self.on_object(key, query, body) if key else self.on_bucket(query, body)
        self.send_response_only(status)
        for name, value in (self.sent | {"Content-Length": str(len(content))}).items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(content)

    def on_bucket(self, query: dict[str, str], body: bytes) -> Response:
        if "delete" in query:
            keys = re.findall("<Key>(.*?)</Key>", body.decode())
            for key in keys:
                self.server.objects.pop(key, None)
            deleted = (xml("Deleted", xml("Key", key)) for key in keys)
            return 200, xml("DeleteResult", *deleted).encode()
        prefix, entries = query.get("prefix", ""), []
        modified = xml("LastModified", time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()))
        for key, content in sorted(self.server.objects.items()):
            if key.startswith(prefix) and key > query.get("start-after", ""):
                folder, slash, _ = key.removeprefix(prefix).partition("/")
                entries.append(
                    xml("CommonPrefixes", xml("Prefix", prefix, folder, slash))
                    if slash and "delimiter" in query
                    else xml("Contents", xml("Key", key), xml("Size", len(content)), modified)
                )
        return 200, xml("ListBucketResult", *sorted(set(entries))).encode()

    def on_object(self, key: str, query: dict[str, str], body: bytes) -> Response:
        objects, uploads, upload = self.server.objects, self.server.uploads, query.get("uploadId")
        if "uploads" in query:
            uploads[upload := uuid4().hex] = {}
            return 200, xml("InitiateMultipartUploadResult", xml("UploadId", upload)).encode()
        if upload and self.command == "PUT":
            uploads[upload][int(query["partNumber"])] = body
            return 200, b""
        if self.command == "DELETE":
            _ = uploads.pop(upload, None) if upload else objects.pop(key, None)
            return 204, b""
        if self.command in ("GET", "HEAD"):
            return self.read(objects[key]) if key in objects else (404, b"")
        if "If-None-Match" in self.headers and key in objects:
            return 412, b""
        parts = uploads.pop(upload) if upload else {1: body}
        objects[key] = b"".join(parts[number] for number in sorted(parts))
        return 200, xml("CompleteMultipartUploadResult", xml("ETag", 0)).encode() if upload else b""

    def read(self, content: bytes) -> Response:
        if "Range" not in self.headers:
            return 200, content
        first, last = self.headers["Range"].removeprefix("bytes=").split("-")
        start, end = int(first), min(int(last or len(content)) + 1, len(content))
        self.sent["Content-Range"] = f"bytes {start}-{end - 1}/{len(content)}"
        return 206, memoryview(content)[start:end]


for method in ("GET", "HEAD", "PUT", "POST", "DELETE"):
    setattr(Handler, f"do_{method}", Handler.respond)
