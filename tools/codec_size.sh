#!/usr/bin/env bash
# codec_size.sh [CPU]: prints the flash and static RAM that parts of the codec library take on a Cortex-M (default: cortex-m4).
#
# It builds the library with cmake/cortex-m.cmake and links each part with --gc-sections, by arm-none-eabi-ld or ld.lld. The
# string functions and the compiler's helpers, which firmware has anyway, are not counted.
set -euo pipefail
cd "$(dirname "$0")/.."
cpu=${1:-cortex-m4}
build=build/$cpu
linker=$(command -v arm-none-eabi-ld || tools/llvm.sh ld.lld || command -v ld.lld) || {
    echo 'codec_size: needs arm-none-eabi-ld or ld.lld' >&2
    exit 1
}
cmake -S . -B "$build" -G Ninja -Wno-unused-cli --toolchain cmake/cortex-m.cmake -DMIDGE_CODEC_ONLY=ON -DMIDGE_CPU="$cpu" >/dev/null
cmake --build "$build" >/dev/null

# part NAME FUNCTION...
part() {
    local name=$1
    shift
    "$linker" -m armelf --gc-sections --unresolved-symbols=ignore-all -e "$1" "${@/#/--undefined=}" "$build/lib/libmidge-codec.a" -o "$build/part"
    size "$build/part" | awk -v name="$name" 'NR == 2 { printf "| %s | %d | %d |\n", name, $1 + $2, $2 + $3 }'
}
nats=(codec_server_{init,next,payload_taken} codec_client_encode)
printf '| Part | Flash, bytes | Static RAM |\n| --- | ---: | ---: |\n'
part 'NATS client: parser and encoder' "${nats[@]}"
part 'The same with INFO, CONNECT, headers and publish acknowledgements' "${nats[@]}" codec_info_read codec_connect_{defaults,write} \
    codec_headers_{get,set} codec_js_pub_ack_read
part 'NATS server side: parser and encoder' codec_client_{init,next,payload_taken} codec_server_encode
part 'MQTT 3.1.1 and 5: parser and encoder' codec_mqtt_{init,next,payload_taken,encode} codec_mqtt_{filter,property}_{next,encode}
