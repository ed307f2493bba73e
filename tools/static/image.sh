#!/usr/bin/env bash
# image.sh [ARCH...]: makes dist/midge-VERSION-image.tar, an OCI archive with one image for each of amd64, arm64 and armv7, or
# for those named. It needs no registry and no container engine, and leaves nothing in buildah's own storage.
#
# DIST_DIR says where it goes (default dist). With BINARY set, that static midge for this machine is packed instead of a new
# build, with this machine's CA roots and time zones.
set -euo pipefail
cd "$(dirname "$0")/../.."
. tools/static/targets.sh
out=${DIST_DIR:-dist}
[ $# -gt 0 ] || set -- "${all_targets[@]}"
if [ -z "${BINARY:-}" ]; then
    tools/static/binaries.sh "$@" >/dev/null
    tools/deps.sh image
fi
work=$(mktemp -d)
trap 'rm -rf "$work" 2>/dev/null || buildah unshare rm -rf "$work"' EXIT # without root, subordinate IDs own some files
builder() { buildah --root "$work/storage" --runroot "$work/run" --storage-driver vfs "$@"; }

# replace_blob BLOB NEW DOCUMENT: moves the file NEW beside BLOB, and makes the descriptor in DOCUMENT name it instead.
replace_blob() {
    local digest
    digest=$(sha256sum "$2" | cut -d' ' -f1)
    sed -i -E "s/${1##*/}\",\"size\":[0-9]+/$digest\",\"size\":$(stat -c %s "$2")/" "$3"
    grep -q "$digest" "$3" || die "$3 has no descriptor of ${1##*/}"
    mv "$2" "${1%/*}/$digest"
}

# recompress DIR: packs the largest layer of an OCI directory again. libdeflate needs 7% less than buildah's best level.
recompress() {
    local layer manifest
    layer=$(find "$1/blobs" -type f -printf '%s %p\n' | sort -n | tail -n 1 | cut -d' ' -f2-)
    manifest=$(grep -lr "${layer##*/}" "$1/blobs")
    cp "$manifest" "$work/manifest"
    gzip -dc "$layer" | libdeflate-gzip -12 >"$work/layer"
    replace_blob "$layer" "$work/layer" "$work/manifest"
    replace_blob "$manifest" "$work/manifest" "$1/index.json"
}

mkdir -p "$out" "$work/empty"
sed -n '/^FROM scratch/,$p' Containerfile >"$work/Containerfile"
builder manifest create midge >/dev/null
for arch; do
    select_target "$arch"
    if [ -n "${BINARY:-}" ]; then
        tools/static/rootfs.sh "$BINARY" / "$work/$arch/files"
    else
        tools/static/rootfs.sh "$out/midge-$version-linux-$arch" "build/static/sysroot-$arch" "$work/$arch/files"
    fi
    builder build --quiet --isolation chroot --platform "$platform" --tag "midge-$arch" --identity-label=false \
        --timestamp "${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || echo 0)}" \
        --label "org.opencontainers.image.version=$version" --build-context "build=$work/$arch" \
        --file "$work/Containerfile" "$work/empty" >/dev/null
    builder push --quiet --compression-format gzip "midge-$arch" "oci:$work/$arch/image"
    recompress "$work/$arch/image"
    builder manifest add midge "oci:$work/$arch/image" >/dev/null
done
file=$out/midge-$version-image.tar
rm -f "$file"
builder manifest push --quiet --all midge "oci-archive:$file:localhost/midge:latest"
write_checksums "$out"
printf '%s\n' "$file"
