# The image of a Kalam server. docs/operate/deploy.md says how to build and run it.
#
#   make image
#
# The base images can be replaced, by a digest or a mirror: --build-arg RUNTIME=...@sha256:...
ARG BUILDER=golang:1.26.8-bookworm
ARG NODE=node:22-bookworm-slim
ARG RUNTIME=gcr.io/distroless/cc-debian12:nonroot

FROM ${NODE} AS console
COPY link/js /src/link/js
COPY service/console/web /src/service/console/web
WORKDIR /src/service/console/web
RUN --mount=type=cache,id=kalam-npm,target=/root/.npm \
    npm ci --omit=dev --prefer-offline && node build.js

FROM ${BUILDER} AS build
WORKDIR /src
COPY . .
COPY --from=console /src/service/console/dist service/console/dist
ARG VERSION=v0.5.0-dev
# The caches lie where Go has them for root in any container: C code is compiled anew when its path changes.
RUN --mount=type=cache,id=kalam-modules,target=/root/go/pkg/mod \
    --mount=type=cache,id=kalam-build,target=/root/.cache/go-build \
    GOPATH=/root/go make build CONSOLE=no VERSION="$VERSION" && install -d /out/data

FROM ${RUNTIME}
COPY --from=build /src/bin/kalam /usr/local/bin/kalam
# The runtime has no shell that could make the folder. A new volume takes its owner.
COPY --from=build --chown=65532:65532 /out/data /var/lib/kalam
ENV KALAM_SERVER_DATA=/var/lib/kalam \
    KALAM_SERVER_HTTP=0.0.0.0:2900 \
    KALAM_SERVER_KAFKA=0.0.0.0:9092 \
    KALAM_SERVER_POSTGRES=0.0.0.0:5432
USER 65532:65532
WORKDIR /var/lib/kalam
VOLUME /var/lib/kalam
EXPOSE 2900 2901 5432 9092
HEALTHCHECK --interval=10s --timeout=6s --start-period=1m CMD ["/usr/local/bin/kalam", "health"]
ENTRYPOINT ["/usr/local/bin/kalam"]
CMD ["serve"]

ARG VERSION=v0.5.0-dev
ARG COMMIT=unknown
LABEL org.opencontainers.image.title="Kalam" \
      org.opencontainers.image.description="An event-sourced streaming database" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="$VERSION" \
      org.opencontainers.image.revision="$COMMIT"
