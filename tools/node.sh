#!/usr/bin/env bash
# node.sh: exits with 0 if the PATH has npm and a Node.js that is recent enough for the tests and the lint. Otherwise it
# prints what is missing and where to get it, and exits with 1.
set -u
oldest=26
if ! version=$(node --version 2>/dev/null); then
    found='none is on the PATH'
elif [[ ! $version =~ ^v([0-9]+)\. ]] || [ "${BASH_REMATCH[1]}" -lt $oldest ]; then
    found="$(command -v node) is $version"
elif ! command -v npm >/dev/null; then
    found='npm is not on the PATH'
else
    exit 0
fi
echo "Node.js $oldest or later is needed, with npm, but $found; get it from https://nodejs.org/en/download"
exit 1
