# .github/workflows/pipeline.yaml in the application's repository.
# Previews each pull request, and deploys each merge to staging. If release-bot may approve production, it goes on to production.
name: pipeline
on:
  pull_request: {types: [opened, synchronize, reopened, closed]}
  push: {branches: [main]}
permissions: {contents: read, packages: read}
defaults:
  run: {shell: bash}
env:
  FLEET: https://github.com/acme/fleet.git
  IMAGE: ghcr.io/acme/shop
  DEPLOYMENT: shop
  JACO_SERVER: https://status.example.com
  PR: ${{ github.event.number }}
  # The time of the event, which a rerun keeps. It stops a slow build from replacing a newer build.
  ORDER: ${{ github.event.pull_request.updated_at || github.event.repository.pushed_at || github.event.head_commit.timestamp }}
jobs:
  build:
    # Forks and Dependabot get no secrets, and so no preview.
    if: >-
      github.event_name == 'push' ||
      github.event.action != 'closed' && !github.event.pull_request.head.repo.fork && github.actor != 'dependabot[bot]'
    runs-on: ubuntu-latest
    permissions: {contents: read, packages: write}
    env:
      # A rerun gets another tag, so it never takes the tag from an image that runs.
      TAG: sha-${{ github.sha }}-${{ github.run_id }}-${{ github.run_attempt }}
    outputs:
      # For another image, copy the step web, and add its variable after a comma.
      tags: WEB_TAG=${{ env.TAG }}@${{ steps.web.outputs.digest }}
    steps:
      - uses: docker/login-action@v4
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - uses: docker/setup-buildx-action@v4
      - id: web
        uses: docker/build-push-action@v7
        with:
          push: true
          tags: ${{ env.IMAGE }}:${{ env.TAG }}
          # For ARM nodes, add platforms: linux/arm64, and the step docker/setup-qemu-action.

  preview:
    if: github.event_name == 'pull_request'
    needs: build
    runs-on: ubuntu-latest
    container:
      image: ghcr.io/jaco-sh/jaco:vX.Y.Z
      credentials: {username: "${{ github.actor }}", password: "${{ github.token }}"}
    environment: # GitHub shows the address in the pull request
      name: preview
      url: ${{ steps.deploy.outputs.url }}
    steps:
      - id: deploy
        env:
          TAGS: ${{ needs.build.outputs.tags }}
          JACO_SIGNING_KEY: ${{ secrets.PREVIEW_KEY }}
          JACO_GIT_TOKEN: ${{ secrets.FLEET_TOKEN }}
          JACO_TOKEN: ${{ secrets.READ_TOKEN }}
        run: |
          result=$(jaco bootstrap images --repo "$FLEET" --preview "$PR" --set "$DEPLOYMENT/$TAGS" --order "$ORDER" -o json)
          if [ "$(jq -r .state <<< "$result")" = closed ]; then
            exit 0 # the pull request was closed during the build
          fi
          preview=$(jq -r .deployment <<< "$result")
          rev=$(jq -r .revision <<< "$result")
          jaco status "$preview" --wait --revision "$rev" --timeout 10m
          echo "url=$(jq -r .url <<< "$result")" >> "$GITHUB_OUTPUT"

  close:
    if: github.event.action == 'closed' && !github.event.pull_request.head.repo.fork && github.actor != 'dependabot[bot]'
    runs-on: ubuntu-latest
    container:
      image: ghcr.io/jaco-sh/jaco:vX.Y.Z
      credentials: {username: "${{ github.actor }}", password: "${{ github.token }}"}
    steps:
      - env:
          JACO_SIGNING_KEY: ${{ secrets.PREVIEW_KEY }}
          JACO_GIT_TOKEN: ${{ secrets.FLEET_TOKEN }}
          JACO_TOKEN: ${{ secrets.READ_TOKEN }}
        run: |
          jaco bootstrap images --repo "$FLEET" --preview "$PR" --close "$DEPLOYMENT" --order "$ORDER"

  release:
    if: github.event_name == 'push'
    needs: build
    runs-on: ubuntu-latest
    container:
      image: ghcr.io/jaco-sh/jaco:vX.Y.Z
      credentials: {username: "${{ github.actor }}", password: "${{ github.token }}"}
    environment: release # holds RELEASE_KEY; limit it to the branch main
    steps:
      - env:
          TAGS: ${{ needs.build.outputs.tags }}
          JACO_SIGNING_KEY: ${{ secrets.RELEASE_KEY }}
          JACO_GIT_TOKEN: ${{ secrets.FLEET_TOKEN }}
          JACO_TOKEN: ${{ secrets.READ_TOKEN }}
        run: |
          rev=$(jaco bootstrap images --repo "$FLEET" --set "$DEPLOYMENT@staging/$TAGS" --order "$ORDER" --print-revision)
          jaco status "$DEPLOYMENT@staging" --wait --revision "$rev" --timeout 10m
          rev=$(jaco bootstrap images --repo "$FLEET" --promote "$DEPLOYMENT/staging:prod" --revision "$rev" --if-allowed --print-revision)
          if [ -n "$rev" ]; then
            jaco status "$DEPLOYMENT@prod" --wait --revision "$rev" --timeout 10m
          fi
