#!/bin/sh
# needs.sh PROGRAM [ARGUMENT...]: runs a test's program, or skips the test if the program is not installed, or is
# too old a Node.js.
command -v "$1" >/dev/null || { echo "SKIP $1 is not installed" && exit 77; }
[ "$1" != node ] || why=$(tools/node.sh) || { echo "SKIP $why" && exit 77; }
exec "$@"
