# SPDX-License-Identifier: MIT
# Keep all logic in the scripts, which can be tested without GitHub.
name: test and release
on: push
permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: debian:12
      # The tests mount, leave orphans to reap, and need a /tmp that is not an overlay.
      options: --privileged --init --volume /tmp
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the tests build earlier releases
      # Some tests make user namespaces as an ordinary user, which the runner's Ubuntu forbids.
      - run: echo 0 >/proc/sys/kernel/apparmor_restrict_unprivileged_userns
      - run: git config --system --add safe.directory "$PWD" && tests/run.sh

  release:
    if: startsWith(github.ref, 'refs/tags/v')
    needs: test
    runs-on: ubuntu-24.04 # it has helm, podman and gh
    timeout-minutes: 60
    permissions:
      contents: write
      packages: write
    env:
      IMAGE: ghcr.io/${{ github.repository }}
    steps:
      - uses: actions/checkout@v4
      - run: sudo apt-get update && sudo apt-get install -y debian-archive-keyring mmdebstrap qemu-user-static
      - run: sudo packaging/release.sh build/release "$IMAGE"
      - env:
          GH_TOKEN: ${{ github.token }}
        run: |
          podman login --username "$GITHUB_ACTOR" --password-stdin "${IMAGE%%/*}" <<<"$GH_TOKEN"
          packaging/publish.sh build/release "$IMAGE" "$GITHUB_REF_NAME"
