#!/usr/bin/env python3
"""Runs tools/static/sysroot.sh with the real apt on archives in a directory. Their packages are empty and unsigned."""
import hashlib
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
PACKAGES = """libssl-dev libpcap0.8-dev gcc-14-base libgcc-14-dev libstdc++-14-dev libzstd-dev libcunit1-dev
    ca-certificates tzdata tzdata-legacy""".split()
# It trusts the archives, and passes everything else on.
APT_GET = f"""#!/bin/sh
for word; do
    case $word in Dir::Etc::sourcelist=*) sed -i 's/signed-by=[^]]*/trusted=yes/' "${{word#*=}}";; esac
done
exec {shutil.which("apt-get")} "$@"
"""
CURL = """#!/bin/sh
basename "$2" >>"$3/packages.txt"
"""


def write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(0o755)


def checksum(path):
    return hashlib.sha256(path.read_bytes()).hexdigest()


def publish(archive, suite, version, names):
    """Replaces the suite by one with these packages. The name curl stands for that source package."""
    binaries = sources = ""
    archive.mkdir(exist_ok=True)
    for name in names:
        fields = f"Package: {name}\nVersion: {version}\nArchitecture: amd64\nMaintainer: none\nDescription: none\n"
        file = archive / f"{name}_{version}.{'dsc' if name == 'curl' else 'deb'}"
        if name == "curl":
            write(file, fields)
            sources += f"{fields}Binary: curl\nDirectory: .\n"
            sources += f"Checksums-Sha256:\n {checksum(file)} {file.stat().st_size} {file.name}\n\n"
            continue
        tree = archive / "tree"
        write(tree / "DEBIAN/control", fields)
        write(tree / "usr/lib/x86_64-linux-gnu/pkgconfig/libpcap.pc", "")
        (tree / "DEBIAN").chmod(0o755)
        subprocess.run(["dpkg-deb", "-Znone", "-b", tree, file], check=True, capture_output=True)
        binaries += f"{fields}Filename: {file.name}\nSize: {file.stat().st_size}\nSHA256: {checksum(file)}\n\n"
    release = f"Codename: {suite}\nDate: Thu, 01 Jan 2026 00:00:00 UTC\nSHA256:\n"
    for name, text in ("main/binary-amd64/Packages", binaries), ("main/source/Sources", sources):
        write(archive / "dists" / suite / name, text)
        release += f" {checksum(archive / 'dists' / suite / name)} {len(text)} {name}\n"
    write(archive / "dists" / suite / "Release", release)


def check(top):
    shutil.copytree(TOP / "tools/static", top / "tools/static")
    write(top / "tools/static/curl.sh", CURL)
    write(top / "bin/apt-get", APT_GET)
    write(top / "cmake/packages.txt", "[build]\nlibssl-dev\n")
    write(top / "CMakeLists.txt", "")
    main, security, root = top / "main", top / "security", top / "root"
    env = {**os.environ, "PATH": f"{top}/bin:{os.environ['PATH']}", "DEBIAN_OFFLINE": "",
           "DEBIAN_MIRROR": f"copy:{main}", "DEBIAN_SECURITY_MIRROR": f"copy:{security}"}

    def selected(status=0, **more):
        r = subprocess.run([top / "tools/static/sysroot.sh", "amd64", root], env={**env, **more}, text=True,
                           capture_output=True)
        assert r.returncode == status, r
        return (root / "packages.txt").read_text().splitlines()

    publish(main, "trixie", "1", [*PACKAGES, "curl"])
    publish(main, "trixie-updates", "2", ["tzdata"])
    publish(security, "trixie-security", "3", ["libssl-dev", "curl"])
    assert {"libzstd-dev\t1", "tzdata\t2", "libssl-dev\t3", "curl_3.dsc"} <= set(selected())
    write(root / "kept", "")
    assert selected() and (root / "kept").exists(), "unchanged versions keep the sysroot"
    publish(security, "trixie-security", "4", ["libssl-dev"])
    assert "libssl-dev\t4" in selected()
    publish(main, "trixie-updates", "5", ["tzdata"])
    assert "tzdata\t5" in selected()
    shutil.rmtree(security)
    assert selected(status=1) == selected(DEBIAN_OFFLINE="1")


if not (shutil.which("apt-get") and shutil.which("dpkg-deb")):
    print("SKIP the libraries of a static build: apt is not installed\n0 passed, 0 failed, 1 skipped")
    sys.exit(0)
with tempfile.TemporaryDirectory() as directory:
    check(pathlib.Path(directory))
print("1 passed, 0 failed")
