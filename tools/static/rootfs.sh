#!/usr/bin/env bash
# rootfs.sh BINARY SYSROOT DIR: lays out the files of the image around a static midge, for the last stage of the Containerfile.
# DIR/root will belong to root, and DIR/writable to the server's user. The CA roots and time zones come from SYSROOT.
set -euo pipefail
[ $# = 3 ] || { echo "usage: rootfs.sh BINARY SYSROOT DIR" >&2 && exit 2; }
binary=$1 share=$2/usr/share root=$3/root top=$(dirname "$0")/../..
umask 022

# The official image has the program and its configuration in /, and its Alpine variant in /usr/local/bin and /etc/nats.
install -D -m 755 "$binary" "$root/nats-server"
install -D -m 644 "$top/deploy/nats-server.conf" "$root/etc/nats/nats-server.conf"
mkdir -p "$root/usr/local/bin"
ln -s ../../../nats-server "$root/usr/local/bin/nats-server"
ln -s ../../../nats-server "$root/usr/local/bin/midge"
ln -s etc/nats/nats-server.conf "$root/nats-server.conf"

printf 'root:x:0:0:root:/:/nonexistent\nnats:x:1000:1000:nats:/data:/nonexistent\n' >"$root/etc/passwd"
printf 'root:x:0:\nnats:x:1000:\n' >"$root/etc/group"
mkdir -m 1777 "$root/tmp"
mkdir -p "$root/var/run" "$3/writable/data"

mkdir -p "$root/etc/ssl/certs" "$root/usr/share/zoneinfo"
awk 1 "$share"/ca-certificates/mozilla/*.crt >"$root/etc/ssl/certs/ca-certificates.crt"
tar -C "$share/zoneinfo" --exclude=./{right,posix,localtime} --exclude='*.'{tab,zi,list} -cf - . |
    tar -C "$root/usr/share/zoneinfo" -xf -

install -D -m 644 "$top/LICENSE" "$root/usr/share/doc/midge/LICENSE"
[ ! -f "$binary.libraries.txt" ] || install -m 644 "$binary.libraries.txt" "$root/usr/share/doc/midge/libraries.txt"
