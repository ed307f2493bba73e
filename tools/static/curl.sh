#!/usr/bin/env bash
# curl.sh ARCH DSC SYSROOT: compiles Debian's source package of curl, with HTTP/1.1 and OpenSSL only, and adds the archive
# libcurl-http.a, its headers and its licence to SYSROOT. sysroot.sh calls it.
set -euo pipefail
cd "$(dirname "$0")/../.."
. tools/static/targets.sh
[ $# = 3 ] || die "usage: curl.sh ARCH DSC SYSROOT"
select_target "$1"
select_compiler
dsc=$2 sysroot=$3 work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

options=(-D{HTTP_ONLY,BUILD_STATIC_LIBS,CURL_USE_OPENSSL,CMAKE_POSITION_INDEPENDENT_CODE,CMAKE_UNITY_BUILD}"=ON"
    -DBUILD_{SHARED_LIBS,CURL_EXE,EXAMPLES,TESTING,LIBCURL_DOCS,MISC_DOCS}"=OFF"
    -DCURL_{ZLIB,BROTLI,ZSTD,USE_LIBPSL,USE_LIBSSH2}"=OFF" -DUSE_{NGHTTP2,LIBIDN2}"=OFF"
    -DENABLE_{CURL_MANUAL,UNIX_SOCKETS}"=OFF" -DCURL_CA_{BUNDLE,PATH}"=none"
    -DCURL_DISABLE_{ALTSVC,AWS,BINDLOCAL,COOKIES,DOH,GETOPTIONS,HSTS,MIME,NETRC,NTLM,PROGRESS_METER,SRP,WEBSOCKETS}"=ON"
    -DCURL_DISABLE_{BEARER,DIGEST,KERBEROS,NEGOTIATE}_AUTH"=ON" -DCURL_DISABLE_OPENSSL_AUTO_LOAD_CONFIG=ON)

say "compiling libcurl for $1"
dpkg-source --no-check -x "$dsc" "$work/source" >/dev/null # apt has verified the files
# curl looks for functions by linking programs, which the toolchain otherwise avoids.
cmake -S "$work/source" -B "$work/build" -G Ninja -Wno-unused-cli --toolchain "$PWD/tools/static/toolchain.cmake" \
    "-DCOMPILER=$compiler" "-DTRIPLE=$triple" "-DSYSROOT=$sysroot" -DCMAKE_TRY_COMPILE_TARGET_TYPE=EXECUTABLE \
    -DCMAKE_INSTALL_PREFIX=/usr -DCMAKE_BUILD_TYPE=MinSizeRel \
    "-DCMAKE_C_FLAGS_MINSIZEREL=-Os -w -DNDEBUG -ffunction-sections -ffile-prefix-map=$work=." "${options[@]}" >/dev/null
ninja -C "$work/build" --quiet >&2

install -m 644 "$work/build/lib/libcurl.a" "$sysroot/usr/lib/$triple/libcurl-http.a"
install -m 644 "$work/build/libcurl.pc" "$sysroot/usr/lib/$triple/pkgconfig"
install -D -m 644 -t "$sysroot/usr/include/curl" "$work"/source/include/curl/*.h
install -D -m 644 "$work/source/debian/copyright" "$sysroot/usr/share/doc/curl/copyright"
printf 'curl\t%s\n' "$(dpkg-parsechangelog -l "$work/source/debian/changelog" -S Version)" >>"$sysroot/packages.txt"
