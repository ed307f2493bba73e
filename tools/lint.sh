#!/usr/bin/env bash
# lint.sh: the checks that read the sources without running them. Prints the findings, and exits with 1 if there are any.
#
#   C            layout (clang-format), layers and private headers (layers.py), suspicious code (clang-tidy)
#   shell        shellcheck
#   Python       flake8; mypy outside tests/
#   JavaScript   ESLint; TypeScript and Prettier for the annotations and the layout of the console
#
# clang-format, clang-tidy and ESLint leave out the files of lint_exempt.txt.
#
# lint.sh deep: runs only clang-tidy, and with its slow analyzer, which leaves out tests/ and fuzz/. It belongs to the full run.
# lint.sh cppcheck: runs only cppcheck, which is too slow for the gate and belongs to the soak run.
#
# clang-tidy and cppcheck leave out the files that passed before and have not changed. Their results are in the user's
# cache, which all checkouts share.
set -uo pipefail
cd "$(dirname "$0")/.." || exit
bad=()

# check NAME COMMAND...
check() {
    local name=$1 start=$SECONDS
    shift
    "$@" || bad+=("$name")
    printf 'lint: %s, %d s\n' "$name" $((SECONDS - start)) >&2
}

# Puts a cppcheck that knows C23 on the PATH. Debian's is too old, and ignores --std=c23 without a word. If the system has
# no newer one, micromamba installs it into the cache.
find_cppcheck() {
    local oldest=2.20 version
    local prefix=$cache/cppcheck-$oldest
    PATH=$prefix/bin:$PATH
    version=$(cppcheck --version 2>/dev/null)
    printf '%s\n' "Cppcheck $oldest" "$version" | sort -VC && return
    command -v micromamba >/dev/null && micromamba create -qy -p "$prefix" -c conda-forge "cppcheck>=$oldest" && hash -r && return
    echo "lint: cppcheck $oldest or later is needed; install micromamba, or get it from https://cppcheck.sourceforge.io" >&2
    return 1
}

./build.sh deps lint || exit
./build.sh gen || exit # the compile commands, and what sources include
cache=${XDG_CACHE_HOME:-$HOME/.cache}/midge
mkdir -p build/lint "$cache/cppcheck"
if [ "${1:-}" = cppcheck ]; then
    find_cppcheck || exit
    # run_groups tests a job for NULL before it calls needs_pin, which cppcheck misses.
    # placeholder_make only writes to its argument. With several jobs, the check across files ignores inline suppressions.
    # Its findings do not change the exit status either, so any output is a failure.
    cppcheck -q --std=c23 --enable=warning,performance,portability --inline-suppr --error-exitcode=1 \
        --suppress=missingIncludeSystem --cppcheck-build-dir="$cache/cppcheck" -j "$(nproc)" \
        --suppress={nullPointerRedundantCheck,ctunullpointer}:runtime/store/storage.c:345 \
        --suppress=ctuuninitvar:runtime/delivery/withheld.c -I . -I runtime/include -I runtime runtime server 2>&1 |
        tee build/lint/cppcheck.txt && [ ! -s build/lint/cppcheck.txt ]
    exit
fi
mapfile -t exempt_files < <(grep -v '^#' tools/lint_exempt.txt)
mapfile -t c_files < <(git ls-files '*.c' | grep -vxFf tools/lint_exempt.txt)
mapfile -t analyzed_files < <(printf '%s\n' "${c_files[@]}" | grep -vE '^(tests|fuzz)/')
[ "${1:-}" != deep ] || exec tools/tidy.py build/release "${analyzed_files[@]}"
mapfile -t js_files < <(git ls-files '*.js' '*.mjs' '*.html' | grep -vxFf tools/lint_exempt.txt)
mapfile -t layout_files < <(git ls-files '*.c' '*.h' | grep -vxFf tools/lint_exempt.txt)
mapfile -t shell_files < <(git ls-files '*.sh' .ci/run)
mapfile -t python_files < <(git ls-files '*.py')
mapfile -t typed_files < <(git ls-files '*.py' ':!tests')

# What is called by name only (check WHAT COMMAND) is no dead code; "A && B || die" means that, and quotes keep dollars
# from this shell on purpose.
check shellcheck shellcheck -x -e SC2317,SC2015,SC2016 "${shell_files[@]}"
check flake8 flake8 --max-line-length 120 "${python_files[@]}"
check mypy mypy --cache-dir build/lint/mypy --strict "${typed_files[@]}"
check eslint tools/eslint/run.sh "${js_files[@]}"
check lint_exempt.txt git ls-files --error-unmatch "${exempt_files[@]}" >/dev/null
check layers tools/layers.py
check clang-format xargs -d '\n' -n 100 -P "$(nproc)" clang-format-22 --dry-run -Werror < <(printf '%s\n' "${layout_files[@]}")
check clang-tidy tools/tidy.py --shallow build/release "${c_files[@]}"
find "$cache/tidy" -type f -mtime +30 -delete

[ ${#bad[@]} -eq 0 ] && exit 0
printf 'lint: findings of %s\n' "${bad[*]}" >&2
exit 1
