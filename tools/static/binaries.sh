#!/usr/bin/env bash
# binaries.sh [ARCH...]: makes dist/midge-VERSION-linux-ARCH, one static file with the server and its tools, for amd64, arm64
# and armv7 or for those named. Beside each, a .libraries.txt has the versions and licences of its libraries.
# dist/SHA256SUMS covers them all. DIST_DIR says where they go (default dist).
set -euo pipefail
cd "$(dirname "$0")/../.."
. tools/static/targets.sh
out=${DIST_DIR:-dist}
[ $# -gt 0 ] || set -- "${all_targets[@]}"
for arch; do select_target "$arch"; done

# describe_libraries SYSROOT: prints the Debian packages that the build drew on, their copyright files, and the licence
# texts to which those refer.
describe_libraries() {
    local package
    local licence
    cat <<'END'
midge is under the Apache License 2.0. This file is statically linked with the Debian 13 packages listed below, unchanged.
Of these, curl is compiled from its source package, with HTTP and HTTPS only.
The GNU C Library and libxcrypt are under the GNU LGPL 2.1. Debian's snapshot archive has the source of each package in this
version. To link midge with a changed library, take its source at the commit that `midge --version` prints, run
`./build.sh dist static`, replace the archive under build/static/sysroot-ARCH, and run that command again.

END
    grep -v libcunit "$1/packages.txt"
    grep -v libcunit "$1/packages.txt" | while read -r package _; do
        [ -L "$1/usr/share/doc/$package" ] || printf '\n==== %s ====\n\n%s\n' "$package" "$(cat "$1/usr/share/doc/$package/copyright")"
    done
    for licence in Apache-2.0 LGPL-2.1 GPL-2 GPL-3; do
        printf '\n==== /usr/share/common-licenses/%s ====\n\n' "$licence"
        cat "/usr/share/common-licenses/$licence"
    done
}

# functions_to_keep BUILD: prints the symbols that /stacksz and the profiles need: all of midge's functions, and those that
# the libraries export, except OpenSSL's internal ones, its accessors and those for certificates and key files. A name with a
# dot is a copy or a part that the optimizer has made. Of the names for one address, the shortest stays.
functions_to_keep() {
    local omitted='^(ossl|OSSL|[id]2[a-z]|ASN1|X509[A-Za-z3]*|OCSP|PEM|PKCS[0-9]+|ENGINE|UI|SCT|SRP|N?CONF|OBJ|EVP_PKEY_CTX|SSL_CTX)_'
    omitted+='|^[A-Z].*_[gs]et[01]?_'
    "$triple-readelf" -sW "$1"/libmidge-*.a | awk '$4 == "FUNC" { print $8 }' |
        awk -v omitted="$omitted" '
            NR == FNR { ours[$1]; next }
            $2 ~ /^[TW]$/ && $3 !~ omitted || $2 == "t" && ($3 ~ /\./ || $3 in ours) {
                if (!($1 in name) || length($3) < length(name[$1])) name[$1] = $3
            }
            END { for (address in name) print name[address] }' - <("$triple-nm" "$1/static/midge")
}

mkdir -p "$out"
for arch; do
    configure_target "$arch"
    if has_native_gcc; then # Only this machine's binary can play the loads, and the optimized build is written for gcc.
        tools/optimize.sh "build/static/$arch" midge-static "build/static/$arch/static/midge"
    fi
    build_target "$arch" midge-static
    file=$out/midge-$version-linux-$arch
    built=build/static/$arch/static/midge
    functions_to_keep "build/static/$arch" >"$built.symbols"
    "$triple-objcopy" --strip-all --keep-symbols="$built.symbols" "$built" "$file"
    describe_libraries "build/static/sysroot-$arch" >"$file.libraries.txt"
    printf '%s\n' "$file"
done
write_checksums "$out"
