# .gitlab-ci.yml in the fleet repository.
# Shows what a merge request would change and who must still approve it, and fails if the cluster would refuse it.
# Create STAGING_READ_TOKEN as a masked variable.
plan:
  image: ghcr.io/jaco-sh/jaco:vX.Y.Z
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
  variables:
    GIT_DEPTH: "0"
  script:
    - |
      git config --global --add safe.directory "$PWD"
      # A merged results pipeline checks out a temporary merge, which will not reach the branch.
      git checkout -q --detach "${CI_MERGE_REQUEST_SOURCE_BRANCH_SHA:-HEAD}"
      # The plan verifies a merge into the current branch, with the approval tags.
      branch=$CI_MERGE_REQUEST_TARGET_BRANCH_NAME
      git fetch -q origin "+refs/heads/$branch:refs/remotes/origin/$branch" "+refs/tags/approve/*:refs/tags/approve/*" &&
        git remote set-head origin "$branch" || echo "The approvals below may be out of date."
      if [ -n "$STAGING_READ_TOKEN" ]; then
        export JACO_SERVER=https://status.staging.example.com JACO_TOKEN=$STAGING_READ_TOKEN
        jaco status plan
      else # a pipeline in a fork gets no variables
        jaco status plan --offline --base "$CI_MERGE_REQUEST_DIFF_BASE_SHA"
      fi
