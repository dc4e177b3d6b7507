# .github/workflows/deploy.yaml in the application's repository.
# Builds an image, deploys it to staging, and promotes it to production with staging's receipt.
name: deploy
on:
  push: {branches: [main]}
permissions: {contents: read, packages: read}
defaults:
  run: {shell: bash}
env:
  FLEET: https://github.com/acme/fleet.git
  IMAGE: ghcr.io/acme/shop
  STAGING: https://status.staging.example.com
  PROD: https://status.example.com
  SOAK: 30m # as in the rule's verified_in
  # The time of the event, which a rerun keeps. It stops a slow build from replacing a newer build.
  ORDER: ${{ github.event.repository.pushed_at || github.event.head_commit.timestamp }}
jobs:
  build:
    runs-on: ubuntu-latest
    permissions: {contents: read, packages: write}
    env:
      # A rerun gets another tag, so it never takes the tag from an image that runs.
      TAG: sha-${{ github.sha }}-${{ github.run_id }}-${{ github.run_attempt }}
    outputs:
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

  staging:
    needs: build
    runs-on: ubuntu-latest
    container:
      image: ghcr.io/jaco-sh/jaco:vX.Y.Z
      credentials: {username: "${{ github.actor }}", password: "${{ github.token }}"}
    environment: staging # holds CI_KEY; limit it to the branch main
    outputs:
      revision: ${{ steps.deploy.outputs.revision }}
    steps:
      - id: deploy
        env:
          TAGS: ${{ needs.build.outputs.tags }}
          JACO_SIGNING_KEY: ${{ secrets.CI_KEY }}
          JACO_GIT_TOKEN: ${{ secrets.FLEET_TOKEN }}
          JACO_SERVER: ${{ env.STAGING }}
          JACO_TOKEN: ${{ secrets.STAGING_READ_TOKEN }}
        run: |
          rev=$(jaco bootstrap images --repo "$FLEET" --set "shop@staging/$TAGS" --order "$ORDER" --print-revision)
          echo "revision=$rev" >> "$GITHUB_OUTPUT"
          jaco status shop@staging --wait --revision "$rev" --timeout 10m

  production:
    needs: staging
    runs-on: ubuntu-latest
    container:
      image: ghcr.io/jaco-sh/jaco:vX.Y.Z
      credentials: {username: "${{ github.actor }}", password: "${{ github.token }}"}
    environment: production # holds RELEASE_KEY; limit it to the branch main
    timeout-minutes: 60
    steps:
      - env:
          REVISION: ${{ needs.staging.outputs.revision }}
          RUN: ${{ github.run_id }}-${{ github.run_attempt }}
          JACO_SIGNING_KEY: ${{ secrets.RELEASE_KEY }}
          JACO_GIT_TOKEN: ${{ secrets.FLEET_TOKEN }}
          STAGING_READ_TOKEN: ${{ secrets.STAGING_READ_TOKEN }}
          PROD_READ_TOKEN: ${{ secrets.PROD_READ_TOKEN }}
        run: |
          # Wait until staging has been healthy for long enough with this build's image.
          git config --global credential.helper '!f() { echo username=x-access-token; echo "password=$JACO_GIT_TOKEN"; }; f'
          cd "$(mktemp -d)"
          git clone --quiet "$FLEET" .
          digest=$(git show "$REVISION:deployments/shop/env/staging/images.env" | sed -n 's/^WEB_TAG=.*@//p')
          export JACO_SERVER=$STAGING JACO_TOKEN=$STAGING_READ_TOKEN
          until receipt=$(jaco status shop@staging --receipt --healthy-for "$SOAK"); do
            sleep 30
          done
          if ! grep -qxF "ran web $digest" <<< "$receipt"; then
            echo "Staging runs a newer build. Promote that build instead." >&2
            exit 1
          fi

          # Copy the digests to production, and push the receipt in an approval tag.
          rev=$(jaco bootstrap images --repo "$FLEET" --promote shop/staging:prod --revision "$REVISION" --print-revision)
          git fetch --quiet origin
          eval "$(ssh-agent)"
          trap 'ssh-agent -k' EXIT
          ssh-add -q - <<< "$JACO_SIGNING_KEY"
          git -c user.name=release -c user.email=release@example.com -c gpg.format=ssh -c user.signingkey="key::$(ssh-add -L)" \
            tag -s -m "Promote shop@prod" -m "$receipt" "approve/shop@prod/$RUN" "$rev"
          git push origin "refs/tags/approve/shop@prod/$RUN"
          export JACO_SERVER=$PROD JACO_TOKEN=$PROD_READ_TOKEN
          jaco status shop@prod --wait --revision "$rev" --timeout 10m
