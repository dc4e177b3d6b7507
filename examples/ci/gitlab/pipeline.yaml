# .gitlab-ci.yml in the application's repository.
# Previews each merge request, and deploys each merge to staging. If release-bot may approve production, it goes on to production.
# Create the tokens as masked variables, and the keys as variables of type File. Protect only RELEASE_KEY.
workflow:
  rules:
    - if: $CI_MERGE_REQUEST_PROJECT_ID && $CI_MERGE_REQUEST_PROJECT_ID != $CI_PROJECT_ID # a fork's own pipeline has no keys
      when: never
    - if: $CI_MERGE_REQUEST_IID && $CI_MERGE_REQUEST_SOURCE_PROJECT_ID == $CI_PROJECT_ID # not for forks
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
stages: [build, deploy]
variables:
  FLEET: https://gitlab.example.com/acme/fleet.git
  DEPLOYMENT: shop
  JACO_SERVER: https://status.example.com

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
      # For another image, copy the three commands above, and add its variable after a comma.
      echo "TAGS=WEB_TAG=$tag@${web#*@}" > build.env
  artifacts:
    reports: {dotenv: build.env}

.jaco:
  stage: deploy
  image: ghcr.io/jaco-sh/jaco:vX.Y.Z
  variables:
    GIT_STRATEGY: none
    JACO_GIT_TOKEN: $FLEET_TOKEN
    JACO_TOKEN: $READ_TOKEN
    ORDER: $CI_PIPELINE_CREATED_AT # stops a slow build from replacing a newer build

preview:
  extends: .jaco
  rules: [{if: $CI_MERGE_REQUEST_IID}]
  environment: # GitLab shows the address in the merge request
    name: preview/$CI_MERGE_REQUEST_IID
    url: $URL
    on_stop: close
  script:
    - |
      result=$(jaco bootstrap images --repo "$FLEET" --signing-key "$PREVIEW_KEY" \
        --preview "$CI_MERGE_REQUEST_IID" --set "$DEPLOYMENT/$TAGS" --order "$ORDER" -o json)
      echo "URL=$(jq -r .url <<< "$result")" > preview.env
      if [ "$(jq -r .state <<< "$result")" = open ]; then # the merge request may have been closed during the build
        preview=$(jq -r .deployment <<< "$result")
        rev=$(jq -r .revision <<< "$result")
        jaco status "$preview" --wait --revision "$rev" --timeout 10m
      fi
  artifacts:
    reports: {dotenv: preview.env}

close:
  extends: .jaco
  rules: [{if: $CI_MERGE_REQUEST_IID, when: manual, allow_failure: true}]
  dependencies: []
  environment:
    name: preview/$CI_MERGE_REQUEST_IID
    action: stop
  script:
    - |
      now=$(date +%s) # GitLab runs this job in an earlier pipeline
      jaco bootstrap images --repo "$FLEET" --signing-key "$PREVIEW_KEY" --preview "$CI_MERGE_REQUEST_IID" --close "$DEPLOYMENT" --order "$now"

release:
  extends: .jaco
  rules: [{if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH}]
  environment: staging
  script:
    - |
      rev=$(jaco bootstrap images --repo "$FLEET" --signing-key "$RELEASE_KEY" --set "$DEPLOYMENT@staging/$TAGS" --order "$ORDER" --print-revision)
      jaco status "$DEPLOYMENT@staging" --wait --revision "$rev" --timeout 10m
      rev=$(jaco bootstrap images --repo "$FLEET" --signing-key "$RELEASE_KEY" \
        --promote "$DEPLOYMENT/staging:prod" --revision "$rev" --if-allowed --print-revision)
      if [ -n "$rev" ]; then
        jaco status "$DEPLOYMENT@prod" --wait --revision "$rev" --timeout 10m
      fi
