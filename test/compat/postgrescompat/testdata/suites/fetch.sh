#!/usr/bin/env bash
# Downloads the test suites of pgx and Django into a new directory: fetch.sh DIRECTORY
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
pgx=$(go list -m -f '{{.Dir}}' github.com/jackc/pgx/v5)
mkdir -p "$1" && cd -P "$1"
python3 -m venv python
python/bin/pip install -q -r "$here/requirements.txt"

python/bin/pip download -q --no-deps --no-binary django "$(grep ^Django "$here/requirements.txt")"
mkdir django && tar -xf django-*.tar.gz -C django --strip-components 1 --wildcards '*/tests'

cp -r --no-preserve=mode "$pgx" pgx
cd pgx && go test -c -vet=off -ldflags '-s -w' -o . . ./pgconn ./pgtype ./pgxpool ./stdlib
