# .gitlab-ci.yml in the application's repository.
# Previews each merge request. Deploys each merge to staging, and promotes it to production.
# Create all secrets as variables of type File, and protect only RELEASE_KEY.
workflow:
  rules:
    - if: $CI_MERGE_REQUEST_IID && $CI_MERGE_REQUEST_SOURCE_PROJECT_ID == $CI_PROJECT_ID # not for forks
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
stages: [build, deploy]
variables:
  FLEET: https://gitlab.example.com/acme/fleet.git
  JACO_SERVER: https://status.example.com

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

.jaco:
  stage: deploy
  image: ghcr.io/jaco-sh/jaco:vX.Y.Z
  variables:
    GIT_STRATEGY: none
  before_script:
    - |
      # jaco looks up the tag's digest with the job's registry login.
      DOCKER_CONFIG=$(mktemp -d)
      export DOCKER_CONFIG
      printf '{"auths": {"%s": {"auth": "%s"}}}\n' "$CI_REGISTRY" \
        "$(printf '%s:%s' "$CI_REGISTRY_USER" "$CI_REGISTRY_PASSWORD" | base64 -w 0)" > "$DOCKER_CONFIG/config.json"

# Previews are ordered by time, because GitLab runs the job close in an earlier pipeline.
preview:
  extends: .jaco
  rules: [{if: $CI_MERGE_REQUEST_IID}]
  environment: # GitLab shows the address in the merge request
    name: preview/$CI_MERGE_REQUEST_IID
    url: $URL
    on_stop: close
  script:
    - |
      order=$(date -d "$CI_PIPELINE_CREATED_AT" +%s)
      jaco bootstrap images --repo "$FLEET" --token-file "$FLEET_TOKEN" --signing-key "$PREVIEW_KEY" \
        --preview "$CI_MERGE_REQUEST_IID" --set "shop/WEB_TAG=sha-$CI_COMMIT_SHORT_SHA" --order "$order" -o json > result
      echo "URL=$(jq -r .url result)" > preview.env
      if [ "$(jq -r .state result)" = open ]; then # the merge request may have been closed during the build
        deployment=$(jq -r .deployment result) rev=$(jq -r .revision result)
        jaco --token-file "$READ_TOKEN" status "$deployment" --wait --revision "$rev" --timeout 10m
      fi
  artifacts:
    reports: {dotenv: preview.env}

close:
  extends: .jaco
  rules: [{if: $CI_MERGE_REQUEST_IID, when: manual, allow_failure: true}]
  environment:
    name: preview/$CI_MERGE_REQUEST_IID
    action: stop
  script:
    - |
      order=$(date +%s)
      jaco bootstrap images --repo "$FLEET" --token-file "$FLEET_TOKEN" --signing-key "$PREVIEW_KEY" \
        --preview "$CI_MERGE_REQUEST_IID" --close shop --order "$order"

release:
  extends: .jaco
  rules: [{if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH}]
  environment: staging
  script:
    - |
      rev=$(jaco bootstrap images --repo "$FLEET" --token-file "$FLEET_TOKEN" --signing-key "$RELEASE_KEY" \
        --set "shop@staging/WEB_TAG=sha-$CI_COMMIT_SHORT_SHA" --order "$CI_PIPELINE_IID" --print-revision)
      jaco --token-file "$READ_TOKEN" status shop@staging --wait --revision "$rev" --timeout 10m
      jaco bootstrap images --repo "$FLEET" --token-file "$FLEET_TOKEN" --signing-key "$RELEASE_KEY" \
        --promote shop/staging:prod --revision "$rev"
