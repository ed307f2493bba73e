#!/usr/bin/env bash
# run.sh FILE...: runs ESLint on JavaScript files, and on the scripts of HTML pages, and checks the types and the
# layout of the console. It first installs the pinned versions of ESLint, Prettier and TypeScript into build/eslint.
#
# run.sh --format: formats the console's files.
set -euo pipefail
cd "$(dirname "$0")/../.."
dir=build/eslint status=0 scripts=()

tools/node.sh >&2
if ! cmp -s tools/eslint/package-lock.json $dir/installed.json; then
    mkdir -p $dir
    cp tools/eslint/package{,-lock}.json $dir
    npm ci --silent --no-audit --no-fund --prefix $dir >&2
    cp tools/eslint/package-lock.json $dir/installed.json
fi
prettier() { $dir/node_modules/.bin/prettier --log-level warn "$1" server/console/page server/console/types.d.ts; }
if [ "${1:-}" = --format ]; then
    prettier --write
    exit
fi
cp tools/eslint/eslint.config.mjs $dir
eslint() { $dir/node_modules/.bin/eslint --config $dir/eslint.config.mjs --max-warnings 0 "$@" || status=1; }

for file; do
    if [[ $file == *.html ]]; then
        # The other lines become empty, so that findings have the page's line numbers.
        eslint --stdin --stdin-filename "$file" < <(awk '/^<\/script>/ { inside = 0 } { print inside ? $0 : "" } /^<script>$/ { inside = 1 }' "$file")
    else
        scripts+=("$file")
    fi
done
[ ${#scripts[@]} -eq 0 ] || eslint "${scripts[@]}"
$dir/node_modules/.bin/tsc --project server/console || status=1
prettier --check || { echo 'Format them with tools/eslint/run.sh --format' >&2 && status=1; }
exit $status
