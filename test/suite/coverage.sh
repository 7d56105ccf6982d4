#!/usr/bin/env bash
# coverage.sh 'DIRECTORIES' ARGS... runs all tests, and prints the share of the statements in each directory
# that they execute. That includes the servers that tests start, unless they are killed.
#
# ARGS are those of 'go test'. To see the lines, run: go tool cover -html bin/coverage/profile.txt
set -euo pipefail
cd "$(dirname "$0")/../.."
go=${GO:-go} module=kalamlog.dev/kalam out=$PWD/bin/coverage directories=$1
shift
rm -rf "$out"
mkdir -p "$out/counters"

# A program writes its counters only if its main package is instrumented too.
packages=$module/cmd/kalam
for directory in $directories; do
  packages+=,$module/$directory/...
done
"$go" build -coverpkg "$packages" -o "$out/kalam" ./cmd/kalam

status=0
KALAM_BINARY=$out/kalam "$go" test -json -count=1 -coverpkg "$packages" -exec "env GOCOVERDIR=$out/counters" "$@" ./... \
  -args -test.gocoverdir="$out/counters" | tee "$out/tests.json" | "$go" run ./test/suite -skipped "$out/skipped" || status=$?

"$go" tool covdata textfmt -i "$out/counters" -o "$out/profile.txt"
for directory in $directories; do
  awk -v name="$directory" -v prefix="$module/$directory/" '
    index($1, prefix) == 1 { all += $2; if ($3 > 0) run += $2 }
    END { printf "%-14s %5.1f %% of %d statements\n", name, 100 * run / all, all }' "$out/profile.txt"
done
exit "$status"
