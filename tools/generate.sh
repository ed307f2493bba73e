#!/bin/sh
# generate.sh ragel|re2c SOURCE OUTPUT: one generated C file, put in place by a rename. GEN_NO_LINES: without #line.
# RAGEL names that program, if it is not the one on the PATH.
set -eu
tool=$1 src=$2 out=$3
tmp=$out.tmp.$$
trap 'rm -f "$tmp"' EXIT
rel=${src#"$PWD"/}
case $tool in
ragel) "${RAGEL:-ragel}" -C -G2 ${GEN_NO_LINES:+-L} -I grammar -o "$tmp" "$rel" ;;
re2c) re2c -c -W -Werror -Wno-nondeterministic-tags -I grammar --no-generation-date ${GEN_NO_LINES:+-i} -o "$tmp" "$rel" ;;
esac
# #line directives name the temporary file; name the real one, in the same way in every checkout.
sed -i "s#\".*$(basename "$tmp")#\"${out#"$PWD"/}#" "$tmp"
mv "$tmp" "$out"
