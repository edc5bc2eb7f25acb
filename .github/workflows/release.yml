name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

# Set the repository variables IMAGE_REPOSITORY and REGISTRY_USER, and the secret REGISTRY_PASSWORD.
env:
  IMAGE_REPOSITORY: ${{ vars.IMAGE_REPOSITORY }}

jobs:
  build:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 300
    container:
      image: rust:1.100.1-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/setup
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: cargo xtask release --tag "$GITHUB_REF_NAME" --image-repository "${IMAGE_REPOSITORY:?}"
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ runner.arch }}
          path: target/artifacts
          compression-level: 0

  draft:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
      - name: Merge the architectures
        run: |
          mkdir all
          for folder in ARM64 X64; do
            (cd "$folder" && sha256sum --check SHA256SUMS && rm SHA256SUMS && mv -- * ../all)
          done
          (cd all && sha256sum -- * >../SHA256SUMS)
      - name: Push the container image
        env:
          REGISTRY_USER: ${{ vars.REGISTRY_USER }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
        run: |
          buildah login --username "$REGISTRY_USER" --password-stdin "${IMAGE_REPOSITORY%%/*}" <<<"$REGISTRY_PASSWORD"
          buildah manifest create ballast
          for archive in all/*.oci.tar; do buildah manifest add ballast "oci-archive:$archive"; done
          buildah manifest push --all ballast "docker://$IMAGE_REPOSITORY:${GITHUB_REF_NAME#v}"
      - name: Create the draft
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file all/release-notes.md all/* SHA256SUMS
