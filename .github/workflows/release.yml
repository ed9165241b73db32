# Builds the packages for x86-64 and Arm. For a tag, it attaches them to a draft release.
name: release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

env:
  RUST: "1.100"
  # That of the container below, and so the oldest on which the packages run.
  GLIBC: "2.28"

defaults:
  run:
    shell: bash

jobs:
  binary:
    strategy:
      matrix:
        include: &machines
          - { arch: x86_64, runner: ubuntu-24.04 }
          - { arch: aarch64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    container: almalinux:8
    timeout-minutes: 240
    steps:
      # This compiler links the parts of libstdc++ that the base system lacks statically.
      - name: Install the compilers
        run: |
          dnf install --assumeyes gcc-toolset-13-gcc-c++ clang-devel git make unzip
          echo /opt/rh/gcc-toolset-13/root/usr/bin >> "$GITHUB_PATH"
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
      - name: Compare the tag with the version
        if: github.ref_type == 'tag'
        run: grep --fixed-strings --line-regexp "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - uses: dtolnay/rust-toolchain@v1
        with:
          toolchain: ${{ env.RUST }}
      - uses: arduino/setup-protoc@v3
        with:
          repo-token: ${{ github.token }}
      # The flags in .cargo/config.toml are only for dev builds and the simulators.
      - name: Build
        run: |
          CARGO_ENCODED_RUSTFLAGS="" cargo build --profile distribution --locked --package alluvium-cli
          strip target/distribution/alluvium
      - uses: actions/upload-artifact@v4
        with:
          name: binary-${{ matrix.arch }}
          path: target/distribution/alluvium

  packages:
    needs: binary
    strategy:
      matrix:
        include: *machines
    runs-on: ${{ matrix.runner }}
    env:
      ARCH: ${{ matrix.arch }}
      CARGO_TARGET_DIR: ${{ github.workspace }}/target
    steps:
      - uses: actions/checkout@v4
      - uses: dtolnay/rust-toolchain@v1
        with:
          toolchain: ${{ env.RUST }}
      - uses: actions/download-artifact@v4
        with:
          name: binary-${{ matrix.arch }}
          path: binary
      - name: Build the tarball, the .deb and the wheel
        run: |
          chmod +x binary/alluvium
          cargo xtask dist --binary binary/alluvium --glibc "$GLIBC"
      - name: Build the image
        run: |
          docker buildx build --load --file docs/operations/deploy/Dockerfile --build-context binary=binary --tag alluvium .
          docker run --rm alluvium demo --data-dir /var/lib/alluvium/demo
          docker save alluvium | gzip > "target/dist/alluvium-image-$ARCH.tar.gz"
      - name: Install on older systems
        run: |
          docker run --rm --volume "$PWD/target/dist:/dist:ro" almalinux:8 bash -ec '
            dnf install --assumeyes python3.11-pip
            python3.11 -m pip install /dist/*.whl
            python3.11 -c "import alluvium; alluvium.connect(\"lake\").close()"'
          docker run --rm --volume "$PWD/target/dist:/dist:ro" ubuntu:22.04 bash -ec '
            dpkg --install /dist/*.deb
            alluvium demo'
      - uses: actions/upload-artifact@v4
        with:
          name: packages-${{ matrix.arch }}
          path: target/dist

  release:
    if: github.ref_type == 'tag'
    needs: packages
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          pattern: packages-*
          path: packages
      - name: Create the draft
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
        # Both architectures have built the source distribution.
        run: |
          mkdir files
          for directory in packages/*; do cp "$directory"/* files; done
          (cd files && sha256sum -- * > ../SHA256SUMS)
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." files/* SHA256SUMS
