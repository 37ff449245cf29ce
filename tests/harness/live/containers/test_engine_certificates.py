"""An engine's certificate is verified as the ``docker`` command does it."""

import ssl
import subprocess
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread

import docker
import pytest
from requests.exceptions import SSLError

from harness.live.containers.context import Certificates

pytestmark = pytest.mark.needs("openssl")


class Ping(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response_only(200)
        self.end_headers()
        self.wfile.write(b"OK")


def certificate(directory, name, *flags):
    """Make a key and a certificate. Like those of Docker's guide, it states no key usage."""
    key, file = directory / f"{name}-key.pem", directory / f"{name}.pem"
    new = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"]
    subprocess.run([*new, "-subj", f"/CN={name}", "-keyout", key, "-out", file, *flags], check=True)
    return file, key


def ping(directory, *, address, trusted):
    """Ping an engine whose certificate names ``address``, and was signed by the authority ``ours``."""
    authority, authority_key = certificate(directory, "ours")
    certificate(directory, "other")
    signed = ("-CA", authority, "-CAkey", authority_key, "-addext", f"subjectAltName=IP:{address}")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*certificate(directory, "engine", *signed))
    tls = Certificates(ca_cert=str(directory / f"{trusted}.pem"), verify=True)
    with HTTPServer(("127.0.0.1", 0), Ping) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        Thread(target=server.handle_request, daemon=True).start()
        with docker.APIClient(f"tcp://127.0.0.1:{server.server_port}", version="1.41", tls=tls) as client:
            return client.ping()


def test_an_authority_needs_no_key_usage(tmp_path):
    assert ping(tmp_path, address="127.0.0.1", trusted="ours")


@pytest.mark.parametrize(("address", "trusted"), [("127.0.0.2", "ours"), ("127.0.0.1", "other")])
def test_another_address_or_authority_is_rejected(tmp_path, address, trusted):
    with pytest.raises(SSLError):
        ping(tmp_path, address=address, trusted=trusted)
