"""Secrets that expire, grants on schemas, the audit log, throttling and OIDC."""

import base64
import hmac
import json
import time
from http.server import BaseHTTPRequestHandler

import psycopg
import pytest
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding, rsa
from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature
from support import wait_for

PASSWORD = "a-long-password"


def status(node, token, sql="SELECT 1"):
    route = "sql" if sql.startswith("SELECT") else "execute"
    return node.http(f"/query/{route}", token, {"sql": sql})[0]


def test_a_secret_expires_on_every_protocol(serve):
    node = serve("--auth")
    lasting = node.cli("user", "add", "ada", "--expires-in", "1d")["token"]
    brief = node.cli("user", "new-token", "ada", "brief", "--expires-in", "8s")["token"]
    with node.connect(user="ada", password=brief.removeprefix("ada.")) as client:
        assert status(node, brief) == 200
        wait_for(lambda: status(node, brief), 401)
        with pytest.raises(psycopg.Error, match="expired"):
            client.execute("SELECT 1")
    node.kill()
    node.start()
    assert [status(node, it) for it in (lasting, brief)] == [200, 401]
    for until, expected in [("2001-01-01", 401), ("infinity", 200)]:
        node.sql(f"ALTER USER ada PASSWORD '{PASSWORD}' VALID UNTIL '{until}'")
        node.sql(f"ALTER USER ada PASSWORD '{PASSWORD}'")
        assert status(node, f"ada.{PASSWORD}") == expected
    assert [it["secret"] for it in node.cli("user", "list")[0]["expiries"]] == ["brief", "first"]
    assert "last admin" in node.failure("user", "new-token", "admin", "--expires-in", "1h")


def test_quick_a_grant_on_a_schema_covers_what_is_in_it_now(serve):
    node = serve("--auth")
    token = node.cli("user", "add", "ada")["token"]

    def reads(*names):
        return [status(node, token, f"SELECT * FROM {it}") == 200 for it in names]

    node.sql("CREATE SCHEMA s", "CREATE SCHEMA s2", "GRANT SELECT ON ALL TABLES IN SCHEMA s TO ada")
    node.sql(*(f"CREATE TABLE {it} (id int)" for it in ("s.t", "s2.t", "p")))
    node.sql("CREATE VIEW s.v AS SELECT count(*) FROM p")
    assert reads("s.t", "s.v", "s2.t", "p") == [True, True, False, False]
    assert status(node, token, "INSERT INTO s.t VALUES (1)") == 403
    node.sql("ALTER TABLE s.t SET SCHEMA public", "DROP SCHEMA s CASCADE", "CREATE SCHEMA s")
    node.sql("CREATE TABLE s.t (id int)")
    assert reads("t", "s.t") == [False, False]
    node.cli("user", "grant", "ada", "writer", "public.*")
    assert reads("t", "s2.t") == [True, False]
    assert status(node, token, "INSERT INTO t VALUES (1)") == 200
    revoke = "REVOKE ALL ON ALL TABLES IN SCHEMA public FROM ada"
    assert "grant on t itself" in node.failure("sql", f"GRANT SELECT ON t TO ada; {revoke}")
    node.sql("REVOKE ALL ON t FROM ada", revoke)
    assert reads("t") == [False]


def test_failures_are_audited_and_guesses_throttled(serve):
    node = serve("--auth")
    node.sql(f"CREATE USER ada PASSWORD '{PASSWORD}'")
    token = node.cli("user", "new-token", "ada")["token"]
    assert node.http("/log", token)[0] == status(node, token, "CREATE TABLE t (id int)") == 403
    with node.connect(user="ada", password=PASSWORD) as client, pytest.raises(psycopg.Error):
        client.execute("CREATE TABLE t (id int)")
    wait_for(lambda: node.log.read_text().count("denied user=ada"), 3)
    with pytest.raises(psycopg.OperationalError):
        node.connect(user="ada", password="guess")
    wait_for(lambda: "login failed user=ada client=127.0.0.1" in node.log.read_text())
    assert {status(node, "ada.outdated") for _ in range(30)} == {401}
    pairs = [(status(node, f"ada.guess{it}"), status(node, f"ada.{PASSWORD}")) for it in range(30)]
    assert pairs[0] == (401, 200) and (503, 503) in pairs
    assert status(node, token) == 200
    padded = base64.b64encode(f"ada:{PASSWORD}".encode().ljust(50, b"\0")).decode()
    guesses = (status(node, f"ada.guess{it}") for it in range(5))
    assert 503 in [node.http("/metrics", padded, scheme="Basic")[0] for _ in guesses]
    wait_for(lambda: status(node, f"ada.{PASSWORD}"), 200)
    assert "guess" not in node.log.read_text()


def encoded(value):
    data = value if isinstance(value, bytes) else json.dumps(value).encode()
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def test_oidc_tokens_are_verified_and_mapped(serve, mock):
    keys, published = {it: rsa.generate_private_key(65537, 2048) for it in "ab"}, ["a"]

    def modulus(name):
        return keys[name].public_key().public_numbers().n.to_bytes(256)

    class Issuer(BaseHTTPRequestHandler):
        def do_GET(self):
            found = [
                {"kty": "RSA", "kid": it, "n": encoded(modulus(it)), "e": "AQAB"}
                for it in published
            ]
            discovery = {"issuer": issuer, "jwks_uri": issuer + "/keys"}
            self.send_response(200)
            self.end_headers()
            self.wfile.write(
                json.dumps({"keys": found} if self.path == "/keys" else discovery).encode()
            )

    def token(kid="a", key="a", alg="RS256", **changes):
        claims = {"iss": issuer, "aud": ["lake"], "sub": "id|7", "exp": int(time.time()) + 600}
        claims = {name: it for name, it in (claims | changes).items() if it is not None}
        text = f"{encoded({'alg': alg, 'kid': kid})}.{encoded(claims)}"
        signatures = {
            "RS256": keys[key].sign(text.encode(), padding.PKCS1v15(), hashes.SHA256()),
            "HS256": hmac.digest(modulus(key), text.encode(), "sha256"),
            "none": b"",
        }
        return f"{text}.{encoded(signatures[alg])}"

    issuer = mock(Issuer)
    node = serve("--auth", "--oidc-issuer", issuer, "--oidc-audience=lake", "--oidc-user=id|7=ada")
    assert status(node, token()) == 401
    node.cli("user", "add", "ada", "--role", "reader")
    assert status(node, token(), "CREATE TABLE t (id int)") == 403
    wrong = [{"key": "b"}, {"alg": "none"}, {"alg": "HS256"}, {"sub": "admin"}, {"nbf": 2**33}]
    wrong += [{"nbf": "soon"}, {"nbf": str(2**33)}, {"aud": ["other"]}, {"exp": time.time() - 60}]
    wrong += [{name: it} for name in ("iss", "aud", "exp") for it in (None, "other", 1)]
    assert [it for it in wrong if status(node, token(**it)) != 401] == []
    assert status(node, token(nbf="123")) == 200
    published[:] = ["b"]
    wait_for(lambda: status(node, token("b", "b")), 200)
    assert status(node, token()) == 401
    node.env["ALLUVIUM_TOKEN"] = token("b", "b")
    assert node.rows("SELECT current_user") == [("ada",)]


def signers():
    """Yields each algorithm with its public key and a function that signs."""
    key = rsa.generate_private_key(65537, 2048)
    n = encoded(key.public_key().public_numbers().n.to_bytes(256))
    public = {"kty": "RSA", "n": n, "e": "AQAB"}
    for bits in (256, 384, 512):
        sha = getattr(hashes, f"SHA{bits}")()
        pss = padding.PSS(padding.MGF1(sha), bits // 8)
        for name, pad in ("RS", padding.PKCS1v15()), ("PS", pss):
            yield f"{name}{bits}", public, lambda text, pad=pad, sha=sha: key.sign(text, pad, sha)
    for bits, curve in (256, 256), (384, 384), (512, 521):
        secret, size = ec.generate_private_key(getattr(ec, f"SECP{curve}R1")()), (curve + 7) // 8
        point = secret.public_key().public_numbers()
        x, y = (encoded(it.to_bytes(size)) for it in (point.x, point.y))

        def sign(text, secret=secret, size=size, bits=bits):
            der = secret.sign(text, ec.ECDSA(getattr(hashes, f"SHA{bits}")()))
            return b"".join(it.to_bytes(size) for it in decode_dss_signature(der))

        yield f"ES{bits}", {"kty": "EC", "crv": f"P-{curve}", "x": x, "y": y}, sign
    edwards = ed25519.Ed25519PrivateKey.generate()
    x = encoded(edwards.public_key().public_bytes_raw())
    yield "EdDSA", {"kty": "OKP", "crv": "Ed25519", "x": x}, edwards.sign


def test_oidc_tokens_of_every_algorithm_are_verified(serve, mock):
    algorithms = list(signers())
    keys = [public | {"kid": alg} for alg, public, _ in algorithms]

    class Issuer(BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200)
            self.end_headers()
            document = {"issuer": issuer, "jwks_uri": issuer + "/keys", "keys": keys}
            self.wfile.write(json.dumps(document).encode())

    def token(header, sign, other=b""):
        claims = {"iss": issuer, "aud": "lake", "sub": "admin", "exp": time.time() + 600}
        text = f"{encoded(header)}.{encoded(claims)}"
        return f"{text}.{encoded(sign(text.encode() + other))}"

    issuer = mock(Issuer)
    node = serve("--auth", "--oidc-issuer", issuer, "--oidc-audience=lake")
    for alg, _, sign in algorithms:
        header = {"alg": alg, "kid": alg}
        assert status(node, token(header, sign)) == 200, alg
        assert status(node, token(header, sign, b"x")) == 401, alg
    assert status(node, token(header | {"crit": ["unknown"]}, sign)) == 401
    assert status(node, token(header | {"nonce": 7, "other": {"a": 1}}, sign)) == 200


def test_oidc_checks_are_relaxed_only_by_their_settings(serve, mock, tmp_path):
    alg, public, sign = next(signers())
    keys, is_up = json.dumps({"keys": [public]}), []

    class Issuer(BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200 if is_up else 503)
            self.end_headers()
            document = {"issuer": issuer, "jwks_uri": issuer + "/keys"} | json.loads(keys)
            self.wfile.write(json.dumps(document).encode())

    def login(node, **changes):
        claims = {"iss": issuer, "aud": "lake", "email": "admin", "exp": time.time() + 600}
        # As long as Entra's list of groups gets.
        claims["groups"] = [f"{it:036}" for it in range(200)]
        text = f"{encoded({'alg': alg})}.{encoded(claims | changes)}"
        return status(node, f"{text}.{encoded(sign(text.encode()))}")

    issuer, verified = mock(Issuer), {"email_verified": True}
    flags = "--auth", "--oidc-issuer", issuer, "--oidc-audience=lake", "--oidc-claim=email"
    strict = serve(*flags)
    assert login(strict, **verified) == 503
    (file := tmp_path / "keys.json").write_text(keys)
    relaxing = "--oidc-issuer-alias=other", "--oidc-audience-claim=client_id"
    relaxed = serve(*flags, *relaxing, "--oidc-unverified-email", "--oidc-keys", file)
    assert login(relaxed, iss="other", aud=None, client_id="lake") == 200
    assert login(relaxed, iss="third", client_id="lake") == login(relaxed, client_id="x") == 401
    is_up.append(True)
    wait_for(lambda: login(strict, **verified), 200)
    assert login(strict, xms_edov=True) == login(strict, email_verified="true") == 200
    wrong = [{}, {"xms_edov": False}, {"email_verified": "false"}, verified | {"iss": "other"}]
    wrong += [verified | {"aud": None, "client_id": "lake"}]
    assert [it for it in wrong if login(strict, **it) != 401] == []
