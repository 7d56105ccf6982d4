#!/usr/bin/env bash
# run.sh runs 'go test ARGS...' on bin/kalam and summarizes the result. Package internal/testkit/suite assigns
# the tests to the runs.
#
#   run.sh quick ARGS...  runs the tests with -short, and records those that are skipped
#   run.sh rest ARGS...   runs the tests that the last quick run has skipped
#   run.sh all ARGS...    runs all tests
#
# ARGS may end with packages, which start first. Go's full output is kept in bin/test/RUN.json.
set -euo pipefail
cd "$(dirname "$0")/../.."
go=${GO:-go} state=$PWD/bin/test run=$1
shift
mkdir -p "$state/hidden"

# go build touches a binary even if it is up to date, which would invalidate cached test results.
export KALAM_BINARY=$state/kalam
cmp -s bin/kalam "$KALAM_BINARY" || install bin/kalam "$KALAM_BINARY"

# hide_programs makes outside programs fail, so that a quick test that needs one also fails on a
# machine that has it.
hide_programs() {
  local program
  for program in apt-get chromium{,-headless-shell} curl kcat node npm promtool python3 redis-server strace; do
    [ -e "$state/hidden/$program" ] ||
      printf '#!/bin/sh\necho "a test that needs %s must call suite.Needs" >&2\nexit 127\n' "$program" |
      install /dev/stdin "$state/hidden/$program"
  done
  PATH=$state/hidden:$PATH
}

run_tests() {
  "$go" test -json "$@" | tee "$state/$run.json" | "$go" run ./test/suite -skipped "$state/$run.skipped"
}

# Go's test cache does not track outside programs and the files that they read, hence -count=1.
case $run in
quick)
  hide_programs
  # These two directories hold no code of the product. Except for test/integration and
  # test/simulation, their tests are slow to link and to run.
  mapfile -t packages < <("$go" list ./... | grep -vE '^kalamlog.dev/kalam/(test/|deployments$)')
  run_tests -short "$@" ./test/integration ./test/simulation "${packages[@]}"
  for dir in $("$go" list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./test/... ./deployments | grep -vE '/test/(integration|simulation)$'); do
    dir=.${dir#kalamlog.dev/kalam}
    sed -nE "/^func TestMain\(/d; s,^func ((Test|Fuzz|Example)\w*)\(.*,$dir \1,p" "$dir"/*_test.go
  done >>"$state/quick.skipped"
  echo "make test-all also runs the skipped tests, which are listed in bin/test/quick.skipped"
  ;;
rest)
  mapfile -t packages < <(cut -d' ' -f1 "$state/quick.skipped" | sort -u)
  run_tests -count=1 -run "^($(cut -d' ' -f2 "$state/quick.skipped" | sort -u | paste -sd'|'))\$" "$@" "${packages[@]}"
  ;;
all)
  run_tests -count=1 "$@" ./...
  ;;
*)
  echo "usage: run.sh quick|rest|all [arguments of go test]" >&2
  exit 2
  ;;
esac
