#!/usr/bin/env bash
# test_installed.sh BUILD: libmidge as other programs use it. Installs it alone, outside the checkout, checks its symbols,
# and builds and runs the C and C++ examples against it, with pkg-config and with CMake.
cd "$(dirname "$0")/../.." || exit
. tests/programs/check.sh
needs make c++
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
prefix=$work/prefix

quietly() { "$@" >"$work/log" 2>&1 || ! cat "$work/log"; }
check 'it installs alone' quietly cmake --install "$1" --component libmidge --prefix "$prefix"
library=$(find "$prefix" -name libmidge.so)
libdir=${library%/*}

sed -n 's/^[a-z].*[ *]\(midge_[a-z_]*\)(.*/\1/p' "$prefix/include/midge.h" | grep -v '_fn$' | sort >"$work/declared"
nm -D --defined-only "$library" | awk '$2 != "A" { sub(/@.*/, "", $3); print $3 }' | sort >"$work/exported"
check 'the header declares functions' grep -qx midge_server_start "$work/declared"
check 'the library exports exactly those' same "$work/declared" "$work/exported"
check 'its SONAME is versioned' grep -q 'SONAME.*\[libmidge\.so\.[0-9]*\]' <<<"$(readelf -d "$library")"

# What a guest in a process must never call.
forbidden='exit|_exit|_Exit|quick_exit|atexit|(__sysv_|bsd_)?signal|sigaction|raise|kill|alarm|setitimer|fork|exec[lv]p?e?'
forbidden+='|setrlimit(64)?|prlimit(64)?|umask|f?chdir|chroot|setenv|putenv|unsetenv|setlocale|srand(om)?'
forbidden+='|mallopt|malloc_trim|mlockall|CRYPTO_set_mem_functions|uv_replace_allocator|uv_signal_start|uv_queue_work'
nm -D --undefined-only "$library" | awk '{ sub(/@.*/, "", $2); print $2 }' >"$work/imported"
calls_none() { ! grep -xE "$forbidden" "$work/imported"; }
check 'it uses the allocator of the host' grep -qx malloc "$work/imported"
check 'it calls nothing that ends or changes the process' calls_none

strictly=(-Wall -Wextra -pedantic-errors -Werror)
check 'the header is C99' gcc -std=c99 "${strictly[@]}" -fsyntax-only -x c "$prefix/include/midge.h"
check 'the header is C++11' g++ -std=c++11 "${strictly[@]}" -fsyntax-only -x c++ "$prefix/include/midge.h"

cp -r examples/embed "$work/source"
check 'the examples build with pkg-config' quietly env PKG_CONFIG_PATH="$libdir/pkgconfig" \
    make -C "$work/source" CFLAGS="${strictly[*]} -Wconversion" CXXFLAGS="${strictly[*]}"
with_cmake() { cmake -S "$work/source" -B "$work/cmake" -G Ninja -DCMAKE_PREFIX_PATH="$prefix" && ninja -C "$work/cmake"; }
check 'the examples build with CMake' quietly with_cmake

prints() { [ "$("${@:2}" 2>&1)" = "$1" ] || ! "${@:2}"; }
check 'the C example stores a message' prints $'stored: {"stream":"NOTES","seq":1}\n1: first' \
    "$work/source/notes" "$work/store" first
check 'and has it after a restart' prints $'stored: {"stream":"NOTES","seq":2}\n1: first\n2: second note' \
    "$work/cmake/notes" "$work/store" 'second note'
for program in source/fixture cmake/fixture; do
    check "the C++ example runs ($program)" prints $'server 1 answers\nserver 2 answers' "$work/$program"
done

# A locale with a decimal comma, made here because a system may have none. localedef warns of all that it leaves out.
printf '%s\n' '<code_set_name> TINY' CHARMAP '<U0000>..<U007F> \x00' 'END CHARMAP' >"$work/charmap"
printf '%s\n' LC_NUMERIC 'decimal_point ","' 'thousands_sep ""' 'grouping -1' 'END LC_NUMERIC' >"$work/comma.def"
localedef -c -f "$work/charmap" -i "$work/comma.def" "$work/comma" 2>/dev/null
build_c() { gcc "${strictly[@]}" -I "$prefix/include" -o "$2" "$1" -L "$libdir" -Wl,-rpath,"$libdir" -lmidge; }
check 'a host with a locale builds' build_c tests/embed/localized.c "$work/localized"
check 'its decimal comma does not reach the server' env -u LC_ALL LOCPATH="$work" LC_NUMERIC=comma "$work/localized"

# The manual's program is the one block of C in it.
# shellcheck disable=SC2016 # the backquotes are Markdown's
sed -n '/^```c$/,/^```$/{/^```/!p}' docs/embedding.md >"$work/manual.c"
check 'the program of the manual builds' build_c "$work/manual.c" "$work/manual"
in_work() { (cd "$work" && "$@"); }
check 'and runs' grep -qE '^nats://127\.0\.0\.1:[1-9][0-9]*$' <<<"$(in_work ./manual </dev/null)"
finish
