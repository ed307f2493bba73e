#!/usr/bin/env bash
# relative_paths.sh ROOT WAY COMMAND...: runs a compiler's command with WAY in place of ROOT in its sources and include paths.
root=$1/ way=$2/
set -- "${@:3}"
set -- "${@/#"$root"/"$way"}"
exec "${@/#"-I$root"/"-I$way"}"
