# For a machine with a container engine and without Swift. `make image` makes the same image without
# an engine, and takes its settings from the last stage. See docs/start/containers.md.
FROM swift:6.3-bookworm AS build
WORKDIR /source
COPY . .
# hadolint ignore=DL3008
RUN apt-get update && apt-get install -y --no-install-recommends make \
    && make build-shipped && scripts/image --unpacked /image

FROM scratch
COPY --from=build /image /
LABEL org.opencontainers.image.title="Chronik" \
    org.opencontainers.image.description="Kafka-compatible streaming broker with Raft inside" \
    org.opencontainers.image.licenses="Apache-2.0"
USER 964:964
WORKDIR /
ENV PATH=/usr/local/bin:/usr/bin CHRONIK_DEFAULTS_FILE=/etc/chronik/image-defaults.properties
VOLUME /var/lib/chronik
EXPOSE 9092 9644 5001 8081 8082
# The admin port speaks HTTPS if it has a certificate, which need not name the loopback address.
HEALTHCHECK --interval=10s --timeout=3s --start-period=300s \
    CMD ["sh", "-c", "for s in http https; do curl -sk --noproxy '*' --fail-with-body $s://127.0.0.1:9644/readyz && exit; done; exit 1"]
ENTRYPOINT ["/usr/bin/chronik-entrypoint"]
CMD ["start"]
