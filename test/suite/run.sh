#!/usr/bin/env bash
# run.sh runs one of the two parts of the test suite. Every test is in exactly one of them.
#
#   run.sh quick ARGS...  runs 'go test ARGS...' on all tests except those of the other part
#   run.sh rest ARGS...   runs 'go test ARGS...' on FULL_PACKAGES and on the tests in full.txt
#   run.sh report         prints what the quick part leaves out
#
# The Makefile sets FULL_PACKAGES and GO. ARGS may end with packages of that part, which start first.
# If OMIT names packages, the rest runs without them and without the tests whose reason is "slow".
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd -P)
root=${here%/test/suite}
go=${GO:-go}

# entries prints the lines of full.txt without comments.
entries() { awk -v omit="${OMIT:-}" 'NF && $1 !~ /^#/ && !(omit && $3 == "slow")' "$here/full.txt"; }

fail() {
  echo "$*" >&2
  exit 1
}

# check fails if full.txt names a test that does not exist, or one in the given folders.
check() {
  local folders=$1 package test
  while read -r package test _; do
    grep -qs "^func ${test%%/*}(" "$package"/*_test.go ||
      fail "test/suite/full.txt: $package has no ${test%%/*}"
    ! grep -qxF "$(realpath "$package")" <<<"$folders" ||
      fail "test/suite/full.txt: remove $test, since all of $package is in FULL_PACKAGES"
  done < <(entries)
}

# run_binary runs a test binary for 'go test -exec', in the folder of its package. It passes the
# tests that full.txt lists for this package as the value of the given flag.
run_binary() {
  local flag=$1 package pattern
  shift
  package=$(realpath --relative-to "$root" .)
  pattern=$(entries | awk -v package="$package" '
    $1 == package { gsub("/", "$/^", $2); printf "%s^%s$", n++ ? "|" : "", $2 }')
  exec "$@" ${pattern:+"$flag=$pattern"}
}

# hide_programs makes outside programs fail, so that a quick test that needs one also fails on a
# machine that has it.
hide_programs() {
  local program
  hidden=$(mktemp -d)
  trap 'rm -rf "$hidden"' EXIT
  for program in apt-get chromium{,-headless-shell} curl kcat node npm promtool python3 redis-server strace; do
    printf '#!/bin/sh\necho "a test that needs %s belongs in test/suite/full.txt" >&2\nexit 127\n' \
      "$program" >"$hidden/$program"
    chmod +x "$hidden/$program"
  done
  PATH=$hidden:$PATH
}

command=${1:-}
shift || true
if [ "$command" = exec ]; then
  run_binary "$@"
fi

cd "$root"
read -ra full <<<"$FULL_PACKAGES"
case $command in
quick | rest)
  folders=$("$go" list -f '{{.Dir}}' "${full[@]}")
  check "$folders"
  ;;&
quick)
  packages=$("$go" list -f '{{.Dir}}' ./... | grep -vxF "$folders")
  mapfile -t quick <<<"$packages"
  hide_programs
  QUICK_TESTS=1 "$go" test -exec "'$here/run.sh' exec -test.skip" "$@" "${quick[@]}"
  ;;
rest)
  if [ -n "${OMIT:-}" ]; then
    echo "NOT RUN: $OMIT and the slow tests in test/suite/full.txt; make test-all runs them" >&2
    mapfile -t full < <(grep -vxF "$(xargs realpath <<<"$OMIT")" <<<"$folders")
  fi
  mapfile -t listed < <(entries | awk '!seen[$1]++ { print "./" $1 }')
  "$go" test -exec "'$here/run.sh' exec -test.run" "$@" "${listed[@]}" "${full[@]}"
  ;;
report)
  echo
  echo "make test has left out these tests, which make test-all runs:"
  printf '  all of %s\n' "${full[@]}"
  entries | sed 's/^/  /'
  ;;
*)
  fail "usage: run.sh quick|rest|report [arguments of go test]"
  ;;
esac
