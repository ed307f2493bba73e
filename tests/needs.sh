#!/bin/sh
# needs.sh PROGRAM [ARGUMENT...]: runs a test's program, or skips the test if the program is not installed.
command -v "$1" >/dev/null || { echo "SKIP $1 is not installed" && exit 77; }
exec "$@"
