#!/bin/bash
# random.sh runs the random tests of one package after the other, each time with a new seed, for a
# number of minutes or until one fails. It leaves out the tests that start processes, because each of
# them takes minutes.
set -euo pipefail
minutes=$1
cd "$(dirname "$0")/../../.."
built=$(mktemp -d)
trap 'rm -rf "$built"' EXIT

# Random tests are in files that import this package.
files=$(grep -rl --include='*_test.go' '"kalamlog.dev/kalam/internal/testkit/seed"' . | grep -vP '^./(cmd|test)/(?!differential|policy)')
packages=$(xargs -n1 dirname <<<"$files" | sort -u)
echo "building the tests of $(wc -l <<<"$packages") packages"
for package in $packages; do
  go test -c -o "$built/$package.test" "$package"
done

end=$((SECONDS + 60 * minutes)) runs=0
while :; do
  for package in $(shuf <<<"$packages"); do
    if [ $SECONDS -ge $end ]; then
      echo "$runs runs, none failed"
      exit
    fi
    tests=$(grep -h "^$package/[^/]*$" <<<"$files" | xargs sed -n 's/^func \(Test[A-Za-z0-9_]*\)(.*/\1/p' | grep -v '^TestMain$' | paste -sd '|')
    seed=$(od -An -N6 -tu8 /dev/urandom | tr -d ' ')
    if ! (cd "$package" && KALAM_SEED=$seed "$built/$package.test" -test.run "^($tests)\$" -test.timeout 10m) >"$built/output" 2>&1; then
      cat "$built/output"
      echo "repeat it with: KALAM_SEED=$seed go test $package -run '^($tests)\$'"
      exit 1
    fi
    echo "$package passes with KALAM_SEED=$seed"
    runs=$((runs + 1))
  done
done
