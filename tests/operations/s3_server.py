"""The S3 server of the tests: MinIO if `ALLUVIUM_TEST_MINIO` names its binary, and moto otherwise.

As a script, it prints its address. Then it sends each input line `METHOD PATH` as a signed request
and prints the status and the body as one line. It stops at the end of its input.
"""

import http.client
import logging
import os
import sys
from contextlib import ExitStack
from pathlib import Path

sys.path.append(str(Path(__file__).parent.with_name("import")))

from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from servers import Process, free_port

KEY_ID, SECRET_KEY = "somebody", "hush-hush"
KEYS = {"AWS_ACCESS_KEY_ID": KEY_ID, "AWS_SECRET_ACCESS_KEY": SECRET_KEY}


class Minio(Process):
    """Listens on loopback only, and makes no outbound call."""

    def __init__(self, binary):
        super().__init__()
        self.binary = Path(binary).resolve()
        self.options["env"] |= {
            "HOME": str(self.directory),
            "MINIO_ROOT_USER": KEY_ID,
            "MINIO_ROOT_PASSWORD": SECRET_KEY,
            "MINIO_UPDATE": "off",
            "MINIO_CALLHOME_ENABLE": "off",
            "MINIO_BROWSER": "off",
        }

    def command(self):
        return [self.binary, "server", "--quiet", "--address", f"127.0.0.1:{self.port}", "data"]

    def is_ready(self):
        try:
            return send(self.port, "GET", "/minio/health/cluster")[0] == 200
        except OSError:
            return False


def send(port, method, path, body=b"", headers=()):
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=120)
    try:
        connection.request(method, path, body, dict(headers))
        reply = connection.getresponse()
        # The body is no longer chunked.
        kept = [it for it in reply.getheaders() if it[0].lower() != "transfer-encoding"]
        return reply.status, kept, reply.read()
    finally:
        connection.close()


class S3Server(ExitStack):
    """Starts without buckets. Requests return the status, the headers and the body."""

    def __enter__(self):
        if binary := os.environ.get("ALLUVIUM_TEST_MINIO"):
            self.port = self.enter_context(Minio(binary)).port
        else:
            from atomic_moto import ThreadedMotoServer

            self.port = free_port()
            server = ThreadedMotoServer("127.0.0.1", self.port, verbose=False)
            server.start()
            self.callback(server.stop)
            # All servers of a process share their buckets.
            self.forward("POST", "/moto-api/reset")
        self.url = f"http://127.0.0.1:{self.port}"
        return self

    def forward(self, method, path, body=b"", headers=()):
        """Sends a request with the signature that it has."""
        return send(self.port, method, path, body, headers)

    def request(self, method, path, body=b""):
        """Signs a request and sends it."""
        request = AWSRequest(method, self.url + path, data=body)
        S3SigV4Auth(Credentials(KEY_ID, SECRET_KEY), "s3", "us-east-1").add_auth(request)
        return self.forward(method, path, body, request.headers)


if __name__ == "__main__":
    logging.getLogger("werkzeug").setLevel(logging.ERROR)
    with S3Server() as server:
        print(f"127.0.0.1:{server.port}", flush=True)
        for line in sys.stdin:
            status, _, body = server.request(*line.split())
            print(status, body.decode().replace("\n", " "), flush=True)
