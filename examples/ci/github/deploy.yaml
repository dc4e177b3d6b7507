# .github/workflows/deploy.yaml in the application's repository.
# Builds an image, deploys it to staging, and promotes it to production.
name: deploy
on:
  push: {branches: [main]}
permissions: {contents: read}
env:
  FLEET: https://github.com/acme/fleet.git
  IMAGE: ghcr.io/acme/shop
  STAGING: https://status.staging.example.com
  PROD: https://status.example.com
jobs:
  build:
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

  staging:
    needs: build
    runs-on: ubuntu-latest
    container: ghcr.io/jaco-sh/jaco:vX.Y.Z
    environment: staging
    outputs:
      revision: ${{ steps.deploy.outputs.revision }}
    steps:
      - id: deploy
        shell: bash
        env:
          DIGEST: ${{ needs.build.outputs.digest }}
          CI_KEY: ${{ secrets.CI_KEY }}
          FLEET_TOKEN: ${{ secrets.FLEET_TOKEN }}
          JACO_SERVER: ${{ env.STAGING }}
          JACO_TOKEN: ${{ secrets.STAGING_READ_TOKEN }}
        run: |
          dir=$(mktemp -d)
          printf '%s\n' "$CI_KEY" > "$dir/key"
          printf '%s\n' "$FLEET_TOKEN" > "$dir/token"
          rev=$(jaco bootstrap images --repo "$FLEET" --token-file "$dir/token" --signing-key "$dir/key" \
            --set "shop@staging/WEB_TAG=sha-$GITHUB_SHA@$DIGEST" --order "$GITHUB_RUN_NUMBER" --print-revision)
          echo "revision=$rev" >> "$GITHUB_OUTPUT"
          jaco status shop@staging --wait --revision "$rev" --timeout 10m

  production:
    needs: staging
    runs-on: ubuntu-latest
    container: ghcr.io/jaco-sh/jaco:vX.Y.Z
    environment: production # holds RELEASE_KEY; add required reviewers to promote manually
    timeout-minutes: 60
    steps:
      - shell: bash
        env:
          REVISION: ${{ needs.staging.outputs.revision }}
          RUN: ${{ github.run_id }}-${{ github.run_attempt }}
          RELEASE_KEY: ${{ secrets.RELEASE_KEY }}
          FLEET_SECRET: ${{ secrets.FLEET_TOKEN }}
          STAGING_SECRET: ${{ secrets.STAGING_READ_TOKEN }}
          PROD_SECRET: ${{ secrets.PROD_READ_TOKEN }}
        run: |
          umask 077
          dir=$(mktemp -d)
          FLEET_TOKEN=$dir/token STAGING_READ_TOKEN=$dir/staging PROD_READ_TOKEN=$dir/prod
          printf '%s\n' "$RELEASE_KEY" > "$dir/key"
          printf '%s\n' "$FLEET_SECRET" > "$FLEET_TOKEN"
          printf '%s\n' "$STAGING_SECRET" > "$STAGING_READ_TOKEN"
          printf '%s\n' "$PROD_SECRET" > "$PROD_READ_TOKEN"
          git config --global credential.helper "!f() { echo username=x-access-token; echo password=\$(cat '$FLEET_TOKEN'); }; f"

          # Wait until staging has been healthy for 30 minutes with this build's image.
          git clone --quiet "$FLEET" "$dir/fleet"
          cd "$dir/fleet"
          digest=$(git show "$REVISION:deployments/shop/env/staging/images.env" | sed -n 's/^WEB_TAG=.*@//p')
          until jaco --server "$STAGING" --token-file "$STAGING_READ_TOKEN" status shop@staging --receipt -o json > "$dir/soak" &&
            [ "$(sed -n 's/.*"healthy_seconds": \([0-9]*\).*/\1/p' "$dir/soak")" -ge 1800 ]; do
            sleep 30
          done
          receipt=$(jaco --server "$STAGING" --token-file "$STAGING_READ_TOKEN" status shop@staging --receipt)
          if ! printf '%s\n' "$receipt" | grep -xF "ran web $digest" > /dev/null; then
            echo "Staging runs a newer build. Promote that build instead." >&2
            exit 1
          fi

          # Copy the digests to production, and push the receipt in an approval tag.
          rev=$(jaco bootstrap images --repo "$FLEET" --token-file "$FLEET_TOKEN" --signing-key "$dir/key" \
            --promote shop/staging:prod --revision "$REVISION" --print-revision)
          git fetch --quiet origin
          git -c user.name=release -c user.email=release@example.com -c gpg.format=ssh -c user.signingkey="$dir/key" \
            tag -s -m "Promote shop@prod" -m "$receipt" "approve/shop@prod/$RUN" "$rev"
          git push origin "refs/tags/approve/shop@prod/$RUN"
          jaco --server "$PROD" --token-file "$PROD_READ_TOKEN" status shop@prod --wait --revision "$rev" --timeout 10m
