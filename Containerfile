# Builds the image of midge from this source tree: `podman build --no-cache -t midge .`, or `docker build` with -f Containerfile.
# A cached layer would keep the libraries of its time, without Debian's later security updates.
# With --platform it cross-compiles, and needs no emulator. docs/install.md describes the image.
FROM --platform=$BUILDPLATFORM docker.io/library/debian:13 AS build
ARG TARGETARCH
WORKDIR /src
# Debian 13 has CMake 4.4 among its backports. Its gcc is too old, so build.sh installs clang 22 and compiles with that.
RUN sed -i '/^Suites:/s/trixie-updates/& trixie-backports/' /etc/apt/sources.list.d/debian.sources && apt-get update && \
    apt-get install -y --no-install-recommends git cmake/trixie-backports cmake-data/trixie-backports
COPY . .
RUN arch=$(echo "$TARGETARCH" | sed 's/^arm$/armv7/') && ./build.sh dist static "$arch" && \
    tools/static/rootfs.sh "$(ls dist/midge-*-linux-"$arch")" "build/static/sysroot-$arch" /files

# `./build.sh dist image` builds the rest of this file, with a directory of its own for /files.
FROM scratch
COPY --from=build /files/root /
COPY --from=build --chown=1000:1000 /files/writable /
LABEL org.opencontainers.image.title="midge" \
      org.opencontainers.image.description="A NATS server in C, with JetStream" \
      org.opencontainers.image.licenses="Apache-2.0 AND LGPL-2.1-or-later AND BSD-2-Clause AND BSD-3-Clause AND BSL-1.0 AND curl AND MIT AND MPL-2.0 AND Zlib AND GPL-3.0-or-later WITH GCC-exception-3.1"
ENV PATH=/usr/local/bin:/
USER 1000:1000
WORKDIR /
EXPOSE 4222 6222 8222
HEALTHCHECK --start-period=1m CMD ["/nats-server", "health", "--quiet"]
ENTRYPOINT ["/nats-server"]
CMD ["--config", "/etc/nats/nats-server.conf"]
