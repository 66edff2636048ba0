"""oidc.py DIR : an OIDC provider that issues DIR/token as its ID token, and accepts each refresh token only once.

It prints its URL, followed by `refreshed` or `reused` for each request.
"""

import json
import sys
import uuid
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from urllib.parse import parse_qs

TOKEN = Path(sys.argv[1]) / "token"
spent = set()


class Provider(BaseHTTPRequestHandler):
    def do_GET(self):
        self.reply(200, {"issuer": url, "token_endpoint": f"{url}/token"})

    def do_POST(self):
        form = parse_qs(self.rfile.read(int(self.headers["Content-Length"])).decode())
        refresh_token = form["refresh_token"][0]
        if refresh_token in spent:
            print("reused", flush=True)
            self.reply(400, {"error": "invalid_grant"})
            return

        spent.add(refresh_token)
        print("refreshed", flush=True)
        self.reply(200, {"access_token": "unused", "refresh_token": uuid.uuid4().hex, "id_token": TOKEN.read_text().strip()})

    def reply(self, status, body):
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())


server = HTTPServer(("127.0.0.1", 0), Provider)
url = f"http://127.0.0.1:{server.server_port}"
print(url, flush=True)
server.serve_forever()
