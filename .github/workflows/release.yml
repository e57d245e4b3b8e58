# Publishes a version tag after its tests have passed: the images to a registry, and the packages and the chart as a release.
#
# It needs these settings of the repository:
#   variable IMAGE                                the image's name without a tag, as REGISTRY/OWNER/sextant
#   secrets REGISTRY_USER and REGISTRY_PASSWORD   an account that may push that image; not needed for GitHub's own registry
name: Release

on:
  push:
    tags: ['v[0-9]+.[0-9]+.[0-9]+']

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yml
    with:
      full: true

  publish:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: write
      packages: write
    env:
      TAG: ${{ github.ref_name }}
      IMAGE: ${{ vars.IMAGE }}
    steps:
      - name: Log in to the registry
        env:
          REGISTRY_USER: ${{ secrets.REGISTRY_USER || (startsWith(vars.IMAGE, 'ghcr.io/') && github.actor) || '' }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD || (startsWith(vars.IMAGE, 'ghcr.io/') && github.token) || '' }}
        run: |
          : "${IMAGE:?set this variable}" "${REGISTRY_USER:?set this secret}" "${REGISTRY_PASSWORD:?set this secret}"
          docker login --username "$REGISTRY_USER" --password-stdin "${IMAGE%%/*}" <<<"$REGISTRY_PASSWORD"
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the install test runs go install on the history
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: '1.27'
          check-latest: true
          cache: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Build the packages and the chart
        run: scripts/package.sh --tag "$TAG" --chart "$IMAGE"
      - name: Test the installation
        run: scripts/test-install.sh dist
      - name: Build the images, and check their versions
        run: |
          docker buildx create --use
          docker buildx build --build-arg TAG --tag sextant --load .
          docker run --rm sextant version | grep -F "sextant ${TAG#v} "
          docker buildx build --build-arg TAG --target compat --tag sextant:compat --load .
          docker run --rm sextant:compat sextant version | grep -F "sextant ${TAG#v} "
      - name: Publish the images
        run: |
          docker buildx build --build-arg TAG --platform linux/amd64,linux/arm64 --target compat \
            --tag "$IMAGE:${TAG#v}-compat" --tag "$IMAGE:compat" --push .
          docker buildx build --build-arg TAG --platform linux/amd64,linux/arm64 --tag "$IMAGE:${TAG#v}" --tag "$IMAGE:latest" --push .
      - name: Publish the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh release create "$TAG" dist/* --verify-tag --title "Sextant ${TAG#v}" \
            --notes "See the [release notes]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$TAG/CHANGELOG.md). The images are \`$IMAGE:${TAG#v}\` and \`$IMAGE:${TAG#v}-compat\`."
