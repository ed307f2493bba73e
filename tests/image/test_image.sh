#!/usr/bin/env bash
# test_image.sh BINARY | IMAGE.tar: runs the image as pods (image.mjs). A static binary is packed into an image first.
#
# The test has network, mount and process namespaces of its own, so it changes nothing on this machine and leaves nothing.
cd "$(dirname "$0")/../.." || exit
. tests/programs/check.sh
[ "$(uname -m)" = x86_64 ] || skip 'the test runs the image for amd64'
[ "$(id -u)" = 0 ] || skip 'pods need root'
needs buildah libdeflate-gzip bwrap ip nsenter setpriv node
isolated() { unshare --net --mount --pid --fork --kill-child --mount-proc "$@"; }
isolated setpriv --reuid 1000 bwrap --unshare-user --unshare-pid --ro-bind / / --proc /proc true ||
    skip 'this machine allows no namespaces'

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
chmod 755 "$work"
image=${1:?no image was built}
if [[ $image != *.tar ]]; then
    strip --strip-debug --discard-locals -o "$work/midge" "$1" || exit
    image=$(BINARY=$work/midge DIST_DIR=$work tools/static/image.sh amd64) || exit
fi
SERVER_UNDER_TEST=/bin/true isolated node tests/image/image.mjs "$image" "$work"
