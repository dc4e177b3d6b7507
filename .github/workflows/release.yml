# A tag such as v1.2.3 makes a release: docs/develop/release.md.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0 # suites build older versions
          persist-credentials: false
      # This fails if the tag differs from the file VERSION, or has no section in CHANGELOG.md.
      - run: build/notes.sh "$GITHUB_REF_NAME"
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version-file: go.mod
      # make release repeats these checks. Here they fail before hours of tests.
      - run: make vulncheck
      - run: build/toolchain.sh
      # build/deps.sh installs Docker Compose, Traefik and sops with micromamba.
      - run: |
          "$CONDA/bin/conda" create -y -q -p "$RUNNER_TEMP/micromamba" --override-channels -c conda-forge micromamba
          sudo ln -s "$RUNNER_TEMP/micromamba/bin/micromamba" /usr/local/bin/
      # The suites make network namespaces and start container engines.
      - run: JACO_REQUIRE_RIG=1 build/sudo.sh make check test-all
  release:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    environment: release # it holds RELEASE_KEY, and names who has to agree
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version-file: go.mod
          cache: false # nothing that another run wrote gets into a release
      - env:
          RELEASE_KEY: ${{ secrets.RELEASE_KEY }}
        run: |
          test "$(build/version.sh)" = "$GITHUB_REF_NAME"
          install -m 600 /dev/stdin "$RUNNER_TEMP/key" <<<"$RELEASE_KEY"
          make release KEY="$RUNNER_TEMP/key"
          rm "$RUNNER_TEMP/key"
      - env:
          GH_TOKEN: ${{ github.token }}
        run: |
          sudo apt-get update
          sudo apt-get install -y qemu-user-static # runs apt in the arm64 image
          docker buildx create --use
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          make image PUSH=1 PLATFORMS=linux/amd64,linux/arm64 IMAGE="ghcr.io/${GITHUB_REPOSITORY,,}"
      - env:
          GH_TOKEN: ${{ github.token }}
        run: |
          build/notes.sh "$GITHUB_REF_NAME" >"$RUNNER_TEMP/notes.md"
          gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file "$RUNNER_TEMP/notes.md" dist/*
