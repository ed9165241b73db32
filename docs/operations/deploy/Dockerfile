# From the root of the repository:
#   docker build --file docs/operations/deploy/Dockerfile --tag alluvium .
# With `--build-context binary=DIR`, the image gets DIR/alluvium, and nothing is compiled.

FROM rust:1.100-bookworm AS build
RUN apt-get update \
    && apt-get install --yes --no-install-recommends libclang-dev libprotobuf-dev protobuf-compiler
WORKDIR /source
COPY . .
# The flags in .cargo/config.toml are only for dev builds and the simulators.
RUN CARGO_ENCODED_RUSTFLAGS= cargo build --profile distribution --locked --package alluvium-cli \
    && strip target/distribution/alluvium

FROM scratch AS binary
COPY --from=build /source/target/distribution/alluvium /alluvium

FROM debian:bookworm-slim
RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates libstdc++6 \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --uid 10001 --no-create-home alluvium \
    && install --directory --owner alluvium --mode 700 /var/lib/alluvium
COPY --from=binary /alluvium /usr/bin/alluvium
USER 10001
VOLUME /var/lib/alluvium
# Clients and peers.
EXPOSE 7171 7172
# There is no default `serve` command, which would bootstrap on any empty volume.
ENTRYPOINT ["/usr/bin/alluvium"]
CMD ["--help"]
