#!/usr/bin/env bash
# deb.sh [BUILD=DIR]: Debian packages in dist/: midge (the server as a service, its tools), libmidgeX and libmidge-dev
# (the server as a library), libmidge-codecX and libmidge-codec-dev (the toolkit).
# They fit the release of Debian that they are made on. BUILD=DIR packs what lies built in
# that folder instead of a build of its own, with the compiler's hardening.
#
# tools/deb is the packages' description in Debian's terms; debhelper does the rest and is installed when it is missing.
# DIST_DIR says where they go (default dist). Who made them: DEBFULLNAME and DEBEMAIL, else the author of the last commit.
set -euo pipefail
cd "$(dirname "$0")/.."
dir=${DIST_DIR:-dist} build=
die() {
    printf 'deb: %s\n' "$*" >&2
    exit 1
}
for argument; do
    case $argument in
    BUILD=*) build=${argument#*=} ;;
    *) die 'usage: ./build.sh dist deb [BUILD=DIR]' ;;
    esac
done
./build.sh deps package
command -v dpkg-buildpackage >/dev/null || die 'needs Debian, with dpkg-dev'
if [ -z "$build" ]; then
    ./build.sh build deb
    build=build/deb
fi

version=$(sed -n 's/^project(midge VERSION \([0-9.]*\).*/\1/p' CMakeLists.txt)
maintainer=$(git log -1 --format='%an <%ae>' 2>/dev/null || true)
[ -z "${DEBEMAIL:-}" ] || maintainer="${DEBFULLNAME:-$DEBEMAIL} <$DEBEMAIL>"
[ -n "$maintainer" ] || die 'set DEBFULLNAME and DEBEMAIL: this tree does not say whose it is'
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
tree=$work/midge-$version
mkdir -p "$tree"
cp -r tools/deb "$tree/debian"
if [ -f /usr/share/doc/libjemalloc-dev/copyright ]; then # its licence wants its text beside the binary
    { printf ' .\n The server may contain jemalloc, with this notice:\n .\n' &&
        sed -n '/^Copyright:/,/^$/{/^$/q;s/^ \?/ /p}' /usr/share/doc/libjemalloc-dev/copyright; } >>"$tree/debian/copyright"
fi

# ---- what is installed, where Debian has it ----

root=$tree/stage
tools/install.sh BUILD="$build" PREFIX=/usr DESTDIR="$root" >/dev/null
doc=$root/usr/share/doc
move() { mkdir -p "$(dirname "$root/$2")" && mv "$root/$1" "$root/$2"; }
move usr/share/doc/midge/midge.conf etc/midge/midge.conf
move usr/lib/systemd/system/midge.service lib/systemd/system/midge.service
move usr/share/zsh/site-functions/_midge usr/share/zsh/vendor-completions/_midge
move usr/share/doc/midge/examples/embed usr/share/doc/libmidge-dev/examples
move usr/share/doc/midge/examples usr/share/doc/libmidge-codec-dev/examples
# The libraries' packages can be installed without the server's, so each has its own copy of its pages.
pages() { DESTDIR='' cmake -D TO="$doc/$1" -D PAGES="$2" -P cmake/install_pages.cmake >/dev/null; }
pages libmidge-dev docs/embedding.md
pages libmidge-codec-dev 'docs/codec-library.md;docs/codec-reference.md'
rm "$doc/midge/LICENSE"

# Packages are stripped; profiles of the running server name its functions by this copy (server/monitor/symbols.h).
cut_section() { # cut_section PROGRAM SECTION
    readelf -SW "$1" | awk -v name="$2" '{ for (i = 1; i < 4; i++) if ($i == name) print $(i + 3), $(i + 4) }' |
        while read -r offset size; do head -c "$((16#$offset + 16#$size))" "$1" | tail -c "$((16#$size))"; done
}
program=$root/usr/bin/midge
cut_section "$program" .symtab >"$work/symtab"
cut_section "$program" .strtab >"$work/strtab"
[ -s "$work/symtab" ] && [ -s "$work/strtab" ] || die "$build/midge has no symbols"
objcopy --add-section .midge.symtab="$work/symtab" --add-section .midge.strtab="$work/strtab" "$program"

# ---- the packages' description ----

library=$(find "$root/usr/lib" -name libmidge-codec.so)
soversion=$(readlink "$library" | sed 's/.*\.so\.//')
libdir=${library%/*}
mv "$tree/debian/libmidge-codec.install" "$tree/debian/libmidge-codec$soversion.install"
server_soversion=$(readlink "$libdir/libmidge.so" | sed 's/.*\.so\.//')
mv "$tree/debian/libmidge.install" "$tree/debian/libmidge$server_soversion.install"
sed -i "s/@soversion@/$soversion/; s/@server_soversion@/$server_soversion/; s/@maintainer@/$maintainer/" "$tree/debian/control"
sed -i "s,@libdir@,${libdir#"$root/"}," "$tree"/debian/*.install
cat >"$tree/debian/changelog" <<TEXT
midge ($version) unstable; urgency=medium

  * Release $version.

 -- $maintainer  $(date -u -R -d "@$SOURCE_DATE_EPOCH")
TEXT

(cd "$tree" && DEB_BUILD_OPTIONS=noautodbgsym dpkg-buildpackage -b -nc -us -uc -d) >"$work/log" 2>&1 || {
    tail -30 "$work/log" >&2
    die 'the packages cannot be built'
}
mkdir -p "$dir"
for package in "$work"/*.deb; do
    cp "$package" "$dir/"
    printf '%s\n' "$dir/$(basename "$package")"
done
