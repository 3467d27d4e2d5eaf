# Build from the repository root: docker build -f deploy/Dockerfile -t capstan:local .
FROM debian:12-slim AS build
WORKDIR /src
COPY . .
RUN ./run package

FROM debian:12-slim
COPY --from=build /src/build/capstan_*.deb /tmp/
# The fixed IDs keep volumes usable across images. The health checks use curl.
RUN groupadd --gid 10001 capstan \
    && useradd --uid 10001 --gid 10001 --home-dir /var/lib/capstan --no-create-home \
        --shell /usr/sbin/nologin capstan \
    && apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
        /tmp/capstan_*.deb curl \
    && rm -rf /tmp/capstan_*.deb /var/lib/apt/lists/*
USER 10001:10001
WORKDIR /var/lib/capstan
VOLUME /var/lib/capstan
ENV CAPSTAN_DATA_DIR=/var/lib/capstan/data
# CP mode keeps this much history. 0 turns automatic compaction off.
ENV CAPSTAN_AUTO_COMPACTION_RETENTION=1h
EXPOSE 2379 2380
HEALTHCHECK --interval=10s --timeout=5s --start-period=5m \
    CMD ["curl", "-fsS", "--noproxy", "*", "http://127.0.0.1:2379/livez"]
ENTRYPOINT ["capstan"]
# The mode has no default. Set CAPSTAN_MODE to cp or ap.
CMD ["serve", "--listen=0.0.0.0:2379"]
