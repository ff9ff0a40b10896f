# For a tag such as v0.5.0: builds the archives and the image, and attaches them to a draft release.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  archive:
    strategy:
      matrix:
        os: [ubuntu-24.04, ubuntu-24.04-arm, macos-15, macos-15-intel]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version-file: .nvmrc
      - run: npm ci && npm run release
      - name: Check that the archive runs, and has the tag's version
        run: |
          mkdir unpacked && tar -xzf dist-release/*.tar.gz -C unpacked --strip-components 1
          test "v$(unpacked/bin/cairn --version)" = "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v6
        with:
          name: archive-${{ matrix.os }}
          path: dist-release/

  image:
    strategy:
      matrix:
        include:
          - { os: ubuntu-24.04, arch: x64 }
          - { os: ubuntu-24.04-arm, arch: arm64 }
    runs-on: ${{ matrix.os }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Build the image, and save it for `docker load`
        shell: bash
        env:
          ARCH: ${{ matrix.arch }}
        run: |
          version=${GITHUB_REF_NAME#v}
          docker build -f deploy/container/Dockerfile -t "cairn:$version" .
          test "$(docker run --rm "cairn:$version" --version)" = "$version"
          mkdir dist-release && cd dist-release
          file=cairn-$version-linux-$ARCH.image.tgz
          docker save "cairn:$version" | gzip >"$file"
          sha256sum "$file" >"$file.sha256"
      - uses: actions/upload-artifact@v6
        with:
          name: image-${{ matrix.arch }}
          path: dist-release/

  publish:
    needs: [archive, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          path: files
          merge-multiple: true
      - env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes 'See CHANGELOG.md.' files/*
