# .gitlab-ci.yml in the application's repository.
# Builds an image, deploys it to staging, and promotes it to production.
# Create all secrets as variables of type File.
workflow:
  rules:
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
stages: [build, staging, production]
variables:
  FLEET: https://gitlab.example.com/acme/fleet.git
  STAGING: https://status.staging.example.com
  PROD: https://status.example.com

build:
  stage: build
  image: docker:28
  services: ["docker:28-dind"]
  variables:
    DOCKER_TLS_CERTDIR: /certs
  script:
    - printf '%s' "$CI_REGISTRY_PASSWORD" | docker login --username "$CI_REGISTRY_USER" --password-stdin "$CI_REGISTRY"
    - docker build --tag "$CI_REGISTRY_IMAGE:sha-$CI_COMMIT_SHORT_SHA" .
    - docker push "$CI_REGISTRY_IMAGE:sha-$CI_COMMIT_SHORT_SHA"

staging:
  stage: staging
  image: ghcr.io/jaco-sh/jaco:vX.Y.Z
  environment: staging
  variables:
    GIT_STRATEGY: none
  script:
    - |
      # jaco looks up the tag's digest with the job's registry login.
      DOCKER_CONFIG=$(mktemp -d)
      export DOCKER_CONFIG
      printf '{"auths": {"%s": {"auth": "%s"}}}\n' "$CI_REGISTRY" \
        "$(printf '%s:%s' "$CI_REGISTRY_USER" "$CI_REGISTRY_PASSWORD" | base64 -w 0)" > "$DOCKER_CONFIG/config.json"
      rev=$(jaco bootstrap images --repo "$FLEET" --token-file "$FLEET_TOKEN" --signing-key "$CI_KEY" \
        --set "shop@staging/WEB_TAG=sha-$CI_COMMIT_SHORT_SHA" --order "$CI_PIPELINE_IID" --print-revision)
      echo "REVISION=$rev" > revision.env
      jaco --server "$STAGING" --token-file "$STAGING_READ_TOKEN" status shop@staging --wait --revision "$rev" --timeout 10m
  artifacts:
    reports: {dotenv: revision.env}

production:
  stage: production
  needs: [staging]
  image: ghcr.io/jaco-sh/jaco:vX.Y.Z
  environment: production # limit RELEASE_KEY to this environment
  when: manual
  timeout: 1h
  variables:
    GIT_STRATEGY: none
    RUN: $CI_JOB_ID
  script:
    - |
      umask 077
      dir=$(mktemp -d)
      # ssh-keygen needs a private file that ends with a newline.
      printf '%s\n' "$(cat "$RELEASE_KEY")" > "$dir/key"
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
