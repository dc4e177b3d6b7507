# .gitlab-ci.yml in the application's repository.
# Builds an image, deploys it to staging, and promotes it to production with staging's receipt.
# Create the tokens as masked variables, and the keys as protected variables of type File.
workflow:
  rules:
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
stages: [build, staging, production]
variables:
  FLEET: https://gitlab.example.com/acme/fleet.git
  STAGING: https://status.staging.example.com
  PROD: https://status.example.com
  SOAK: 30m # as in the rule's verified_in

build:
  stage: build
  image: docker:29
  services: ["docker:29-dind"]
  variables:
    DOCKER_TLS_CERTDIR: /certs
  script:
    - printf '%s' "$CI_REGISTRY_PASSWORD" | docker login --username "$CI_REGISTRY_USER" --password-stdin "$CI_REGISTRY"
    - |
      # A rerun gets another tag, so it never takes the tag from an image that runs.
      tag=sha-$CI_COMMIT_SHORT_SHA-$CI_JOB_ID
      docker build --tag "$CI_REGISTRY_IMAGE:$tag" . # for ARM nodes, use an ARM runner
      docker push "$CI_REGISTRY_IMAGE:$tag"
      web=$(docker inspect --format '{{index .RepoDigests 0}}' "$CI_REGISTRY_IMAGE:$tag")
      echo "TAGS=WEB_TAG=$tag@${web#*@}" > build.env
  artifacts:
    reports: {dotenv: build.env}

staging:
  stage: staging
  image: ghcr.io/jaco-sh/jaco:vX.Y.Z
  environment: staging
  variables:
    GIT_STRATEGY: none
    JACO_GIT_TOKEN: $FLEET_TOKEN
    JACO_SERVER: $STAGING
    JACO_TOKEN: $STAGING_READ_TOKEN
    ORDER: $CI_PIPELINE_CREATED_AT # stops a slow build from replacing a newer build
  script:
    - |
      rev=$(jaco bootstrap images --repo "$FLEET" --signing-key "$CI_KEY" --set "shop@staging/$TAGS" --order "$ORDER" --print-revision)
      echo "REVISION=$rev" > revision.env
      jaco status shop@staging --wait --revision "$rev" --timeout 10m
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
    JACO_GIT_TOKEN: $FLEET_TOKEN
    RUN: $CI_JOB_ID
  script:
    - |
      JACO_SIGNING_KEY=$(cat "$RELEASE_KEY")
      export JACO_SIGNING_KEY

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
