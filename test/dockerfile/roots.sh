#!/usr/bin/env bash
# roots.sh DIR creates the root file systems of the base images of deployments/Dockerfile in
# DIR/builder, DIR/node and DIR/runtime, each with its runtime configuration in a .json file. They
# contain the packages of golang:*-bookworm that a build needs, Debian's Node.js, and the packages of
# distroless/cc-debian12, respectively. The script requires root and debootstrap.
set -euo pipefail
mkdir -p "$1"
cd "$1"
[ ! -e done ] || [ ! -e node.json ] || exit 0
rm -rf done builder node runtime
debootstrap --variant=minbase --include=ca-certificates,g++,gcc,git,libc6-dev,make,pkg-config bookworm builder
cp -a builder node
chroot node sh -c 'DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends nodejs npm'
cp -a "$(go env GOROOT)" builder/usr/local/go
mkdir -p builder/go
cat > builder.json <<'JSON'
{"architecture": "amd64", "os": "linux", "history": [{"created_by": "roots.sh"}], "config": {"WorkingDir": "/go", "Env": [
  "PATH=/go/bin:/usr/local/go/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "GOTOOLCHAIN=local", "GOPATH=/go"]}}
JSON
cp builder.json node.json

mkdir -p runtime builder/debs
(cd builder/debs && chroot "$PWD/.." sh -c 'cd /debs && apt-get download base-files netbase tzdata libc6 libssl3 libgomp1 libstdc++6 libgcc-s1 gcc-12-base')
for deb in builder/debs/*.deb; do dpkg-deb -x "$deb" runtime; done
rm -rf builder/debs
mkdir -p runtime/etc/ssl/certs runtime/home runtime/tmp
cp builder/etc/ssl/certs/ca-certificates.crt runtime/etc/ssl/certs/
chmod 1777 runtime/tmp
install -d -m 700 -o 65532 -g 65532 runtime/home/nonroot
printf '%s\n' root:x:0:0:root:/root:/sbin/nologin nobody:x:65534:65534:nobody:/nonexistent:/sbin/nologin nonroot:x:65532:65532:nonroot:/home/nonroot:/sbin/nologin > runtime/etc/passwd
printf '%s\n' root:x:0: nobody:x:65534: nonroot:x:65532: > runtime/etc/group
cat > runtime.json <<'JSON'
{"architecture": "amd64", "os": "linux", "history": [{"created_by": "roots.sh"}], "config": {"User": "65532", "WorkingDir": "/home/nonroot", "Env": [
  "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "SSL_CERT_FILE=/etc/ssl/certs/ca-certificates.crt"]}}
JSON
touch done
