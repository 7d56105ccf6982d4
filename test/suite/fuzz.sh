#!/usr/bin/env bash
# fuzz.sh TIME [PATTERN] runs each fuzz target whose package or name matches PATTERN for TIME, such as 10s.
# Go saves a failing input in the package's testdata/fuzz, where it becomes a regression test.
set -euo pipefail
cd "$(dirname "$0")/../.."
targets=$(git grep --untracked -oE '^func Fuzz\w*' -- '*_test.go' | sed -E 's,^,./,; s,/[^/]*:func , ,' | grep -E "${2:-.}") ||
  { echo "no fuzz target matches $2" >&2; exit 2; }

fuzz() {
  output=$("${GO:-go}" test "$package" -vet=off -run '^$' -fuzz "^$target\$" -fuzztime "$1" -fuzzminimizetime 200x 2>&1)
}

status=0
while read -r package target; do
  # The time includes the seed corpus. If that has used it up, a fixed number of inputs follows.
  if fuzz "$1" && { grep -q 'execs: [1-9]' <<<"$output" || fuzz 2000x; }; then
    echo "ok   $package $target, $(grep -o 'execs: [0-9]*' <<<"$output" | tail -1)"
  else
    printf '%s\nFAIL %s %s\n' "$output" "$package" "$target"
    status=1
  fi
done <<<"$targets"
exit $status
