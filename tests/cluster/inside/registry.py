#!/usr/bin/env python3
"""registry.py IMAGE.tar : a private registry with the images of one archive, at 127.0.0.1:5000 of the nodes.

It serves pulls only, and only to the user `e2e` with the password `pull`. containerd needs no TLS for a loopback address.
"""
import base64
import hashlib
import http.server
import json
import shutil
import sys
import tarfile

ARCHIVE = sys.argv[1]
LOGIN = "Basic " + base64.b64encode(b"e2e:pull").decode()
MEDIA = "application/vnd.oci.image."


def digest(data):
    return "sha256:" + hashlib.sha256(data).hexdigest()


def descriptor(member, kind):
    """The name of a configuration or a layer in the archive begins with its SHA-256."""
    return {"mediaType": MEDIA + kind, "digest": "sha256:" + member.name[:64], "size": member.size}


def read_manifests(tar):
    """Returns each manifest by its tags and by its digest."""
    manifests = {}
    for image in json.load(tar.extractfile("manifest.json")):
        manifest = json.dumps({
            "schemaVersion": 2, "mediaType": MEDIA + "manifest.v1+json",
            "config": descriptor(tar.getmember(image["Config"]), "config.v1+json"),
            "layers": [descriptor(tar.getmember(layer), "layer.v1.tar") for layer in image["Layers"]]}).encode()
        for reference in [digest(manifest)] + [name.split(":")[1] for name in image["RepoTags"]]:
            manifests[reference] = manifest
    return manifests


class Registry(http.server.BaseHTTPRequestHandler):
    def begin(self, status, headers):
        """Sends the headers, and returns whether a body must follow."""
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()
        return self.command == "GET"

    def do_GET(self):
        if self.headers["Authorization"] != LOGIN:
            self.begin(401, {"WWW-Authenticate": 'Basic realm="e2e"'})
            return
        reference = self.path.split("?")[0].split("/")[-1]
        with tarfile.open(ARCHIVE) as tar:
            manifest = read_manifests(tar).get(reference)
            blob = next((member for member in tar if "sha256:" + member.name[:64] == reference), None)
            if manifest:
                headers = {"Content-Type": MEDIA + "manifest.v1+json", "Docker-Content-Digest": digest(manifest)}
                if self.begin(200, {**headers, "Content-Length": len(manifest)}):
                    self.wfile.write(manifest)
            elif not blob:
                self.begin(404, {})
            elif self.begin(200, {"Content-Length": blob.size}):
                shutil.copyfileobj(tar.extractfile(blob), self.wfile)

    do_HEAD = do_GET


http.server.ThreadingHTTPServer(("127.0.0.1", 5000), Registry).serve_forever()
