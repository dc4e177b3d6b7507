# .github/workflows/pipeline.yaml in the application's repository.
# Previews each pull request. Deploys each merge to staging, and promotes it to production.
# Keep the jobs in one workflow, because --order needs one counter.
name: pipeline
on:
  pull_request: {types: [opened, synchronize, reopened, closed]}
  push: {branches: [main]}
permissions: {contents: read}
defaults:
  run: {shell: bash}
env:
  FLEET: https://github.com/acme/fleet.git
  IMAGE: ghcr.io/acme/shop
  JACO_SERVER: https://status.example.com
  PR: ${{ github.event.number }}
jobs:
  build:
    if: github.event.action != 'closed' && !github.event.pull_request.head.repo.fork
    runs-on: ubuntu-latest
    permissions: {contents: read, packages: write}
    outputs:
      digest: ${{ steps.build.outputs.digest }}
    steps:
      - uses: docker/login-action@v4
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - uses: docker/setup-buildx-action@v4
      - id: build
        uses: docker/build-push-action@v7
        with:
          push: true
          tags: ${{ env.IMAGE }}:sha-${{ github.sha }}

  preview:
    if: github.event_name == 'pull_request'
    needs: build
    runs-on: ubuntu-latest
    container: ghcr.io/jaco-sh/jaco:vX.Y.Z
    environment: # GitHub shows the address in the pull request
      name: preview
      url: ${{ steps.deploy.outputs.url }}
    steps:
      - id: deploy
        env:
          DIGEST: ${{ needs.build.outputs.digest }}
          PREVIEW_KEY: ${{ secrets.PREVIEW_KEY }}
          FLEET_TOKEN: ${{ secrets.FLEET_TOKEN }}
          JACO_TOKEN: ${{ secrets.READ_TOKEN }}
        run: |
          dir=$(mktemp -d)
          printf '%s\n' "$PREVIEW_KEY" > "$dir/key"
          printf '%s\n' "$FLEET_TOKEN" > "$dir/token"
          jaco bootstrap images --repo "$FLEET" --token-file "$dir/token" --signing-key "$dir/key" \
            --preview "$PR" --set "shop/WEB_TAG=sha-$GITHUB_SHA@$DIGEST" --order "$GITHUB_RUN_NUMBER" -o json > "$dir/result"
          if [ "$(jq -r .state "$dir/result")" = closed ]; then
            exit 0 # the pull request was closed during the build
          fi
          deployment=$(jq -r .deployment "$dir/result") rev=$(jq -r .revision "$dir/result")
          jaco status "$deployment" --wait --revision "$rev" --timeout 10m
          echo "url=$(jq -r .url "$dir/result")" >> "$GITHUB_OUTPUT"

  close:
    if: github.event.action == 'closed' && !github.event.pull_request.head.repo.fork
    runs-on: ubuntu-latest
    container: ghcr.io/jaco-sh/jaco:vX.Y.Z
    steps:
      - env:
          PREVIEW_KEY: ${{ secrets.PREVIEW_KEY }}
          FLEET_TOKEN: ${{ secrets.FLEET_TOKEN }}
        run: |
          dir=$(mktemp -d)
          printf '%s\n' "$PREVIEW_KEY" > "$dir/key"
          printf '%s\n' "$FLEET_TOKEN" > "$dir/token"
          jaco bootstrap images --repo "$FLEET" --token-file "$dir/token" --signing-key "$dir/key" \
            --preview "$PR" --close shop --order "$GITHUB_RUN_NUMBER"

  release:
    if: github.event_name == 'push'
    needs: build
    runs-on: ubuntu-latest
    container: ghcr.io/jaco-sh/jaco:vX.Y.Z
    environment: release # holds RELEASE_KEY; limit it to the branch main
    steps:
      - env:
          DIGEST: ${{ needs.build.outputs.digest }}
          RELEASE_KEY: ${{ secrets.RELEASE_KEY }}
          FLEET_TOKEN: ${{ secrets.FLEET_TOKEN }}
          JACO_TOKEN: ${{ secrets.READ_TOKEN }}
        run: |
          dir=$(mktemp -d)
          printf '%s\n' "$RELEASE_KEY" > "$dir/key"
          printf '%s\n' "$FLEET_TOKEN" > "$dir/token"
          rev=$(jaco bootstrap images --repo "$FLEET" --token-file "$dir/token" --signing-key "$dir/key" \
            --set "shop@staging/WEB_TAG=sha-$GITHUB_SHA@$DIGEST" --order "$GITHUB_RUN_NUMBER" --print-revision)
          jaco status shop@staging --wait --revision "$rev" --timeout 10m
          jaco bootstrap images --repo "$FLEET" --token-file "$dir/token" --signing-key "$dir/key" \
            --promote shop/staging:prod --revision "$rev"
