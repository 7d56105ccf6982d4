#!/usr/bin/env bash
# release.sh VERSION FOLDER ARCH...: fills the folder with what docs/start/install.md installs, made of the commit that is checked out. The same commit,
# compilers and version give the same bytes. KALAM_BINARY is packed as it is, in place of one that is built. QUICK=1 packs loosely,
# and does not look for the licences of modules.
set -euo pipefail
cd "$(dirname "$0")/.."
version=$1 dist=$2
shift 2
commit=$(git rev-parse --short=12 HEAD)
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
export SOURCE_DATE_EPOCH
licences=true
[ -z "${QUICK:-}" ] || licences=false
rm -rf "$dist" && mkdir -p "$dist"
dist=$(cd "$dist" && pwd)

# cross holds what the build for arm64 needs beside. Its linker is that of GNU: mold refuses so much thread-local storage.
declare -A cross=([arm64]="CC=aarch64-linux-gnu-gcc CXX=aarch64-linux-gnu-g++ COMPILER_PATH=/usr/aarch64-linux-gnu/bin")

make -s console CONSOLE=yes # also lists its libraries and their licences
for arch in "$@"; do
  name=kalam-$version-linux-$arch
  mkdir "$dist/$name"
  if [ -n "${KALAM_BINARY:-}" ]; then
    cp "$KALAM_BINARY" "$dist/$name/kalam"
  else
    # shellcheck disable=SC2086 # two variables, or none
    env GOOS=linux GOARCH="$arch" CGO_ENABLED=1 GOFLAGS="-trimpath -buildvcs=false" ${cross[$arch]:-} \
      make -s build CONSOLE=yes BIN="$dist/$name/kalam" VERSION="$version+$commit"
  fi
  git archive HEAD LICENSE ':(glob)**/*.md' | tar -x -C "$dist/$name" # the manual, whose links work there
  # The modules are in the cache since the build.
  GOPROXY=off .tools/cyclonedx-gomod bin -json -licenses="$licences" -noserial -notimestamp -version "$version" -output "$dist/$name.cdx.json" "$dist/$name/kalam" \
    2> >(grep -v WRN >&2 || true)
  node service/console/web/sbom.js "$dist/$name.cdx.json"
  cp service/console/dist/licenses.txt "$dist/$name/LICENSES-console.txt"
  tar -C "$dist" --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner --mode=u=rwX,go=rX -c "$name" | gzip -n ${QUICK:+-1} > "$dist/$name.tar.gz"
  rm -r "${dist:?}/$name"
done

git archive --prefix="kalam-$version/" HEAD | gzip -n > "$dist/kalam-$version-source.tar.gz"
(cd link/js && npm pack --silent --pack-destination "$dist" >/dev/null)
.tools/python/bin/pip wheel -q --no-deps --no-build-isolation -w "$dist" ./link/python
(cd "$dist" && sha256sum -- * > SHA256SUMS)
