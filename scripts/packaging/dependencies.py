#!/usr/bin/env python3
"""dependencies.py RUST_TARGET DIR : writes a CycloneDX SBOM and a third-party license file for the target's binary.

The list comes from `cargo tree`, because Cargo.lock also includes crates for tests, macros and other platforms.
"""
import json
import os
import re
import subprocess
import sys
import time
from pathlib import Path


def output(*command):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def read_graph(target):
    """Returns the direct dependencies of each crate. A crate is a pair of name and version, and the first one is mqctl."""
    tree = output("cargo", "tree", "--locked", "--package", "mqctl", "--target", target, "--edges", "normal,no-proc-macro", "--prefix", "depth")
    graph, path = {}, []
    for depth, name, version in re.findall(r"^(\d+)(\S+) v(\S+)", tree, re.MULTILINE):
        path[int(depth):] = [(name, version)]
        graph.setdefault(path[-1], set())
        if len(path) > 1:
            graph[path[-2]].add(path[-1])
    return graph


def read_packages(target):
    metadata = json.loads(output("cargo", "metadata", "--locked", "--format-version", "1", "--filter-platform", target))
    return {(package["name"], package["version"]): package for package in metadata["packages"]}


def purl(crate):
    return "pkg:cargo/{}@{}".format(*crate)


def component(name, version, url, license):
    return {"type": "library", "bom-ref": url, "name": name, "version": version, "purl": url, "licenses": [{"expression": license}]}


def crate_component(package):
    """Returns the component and its license files. The legacy A/B license syntax means A OR B."""
    crate = package["name"], package["version"]
    files = Path(package["manifest_path"]).parent.iterdir()
    licenses = sorted(file for file in files if file.is_file() and re.match("licen[cs]e|copying|notice", file.name, re.IGNORECASE))
    return component(*crate, purl(crate), package["license"].replace("/", " OR ")), licenses


def runtime_components(target):
    """Yields the libraries that the linker adds, in the same format as `crate_component`."""
    rust = output("rustc", "--version").split()[1]
    yield component("rust-std", rust, f"pkg:generic/rust-std@{rust}", "MIT OR Apache-2.0"), [Path("LICENSE-APACHE")]
    if "linux" in target:
        glibc = output("getconf", "GNU_LIBC_VERSION").split()[1]
        yield component("glibc", glibc, f"pkg:generic/glibc@{glibc}", "LGPL-2.1-or-later"), [Path("/usr/share/common-licenses/LGPL-2.1")]


def sbom(program, libraries, graph):
    timestamp = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(int(os.environ["SOURCE_DATE_EPOCH"])))
    return {
        "bomFormat": "CycloneDX", "specVersion": "1.5", "version": 1,
        "metadata": {"timestamp": timestamp, "component": {**program, "type": "application"}},
        "components": [library for library, _ in libraries],
        "dependencies": [{"ref": purl(crate), "dependsOn": sorted(map(purl, needed))} for crate, needed in graph.items()],
    }


def notices(libraries):
    """Returns a list of the libraries, followed by each distinct license text."""
    lines, users = ["mqctl contains these libraries:", ""], {}
    for library, files in libraries:
        lines.append(f"  {library['name']} {library['version']}: {library['licenses'][0]['expression']}")
        for file in files:
            users.setdefault(file.read_text(encoding="utf-8").strip(), []).append(library["name"])
    for text, names in users.items():
        lines += ["", "=" * 80, ", ".join(names), "=" * 80, "", text]
    return "\n".join(lines) + "\n"


def main(target, directory):
    graph, packages = read_graph(target), read_packages(target)
    mqctl, *crates = graph
    program, _ = crate_component(packages[mqctl])
    libraries = [crate_component(packages[crate]) for crate in sorted(crates)] + list(runtime_components(target))
    Path(directory, "mqctl.cdx.json").write_text(json.dumps(sbom(program, libraries, graph), indent=2) + "\n")
    Path(directory, "LICENSE-THIRD-PARTY").write_text(notices(libraries), encoding="utf-8")


main(*sys.argv[1:])
