# .github/workflows/review.yaml in a repository of its own, to which no token of a pipeline can push.
# Approves a merged pull request of the fleet repository, if a listed reviewer has approved its last commit.
# It trusts neither its caller nor the fleet's branch.
name: review
on:
  workflow_dispatch:
    inputs:
      pr: {description: The number of the pull request, required: true}
permissions: {packages: read}
defaults:
  run: {shell: bash}
env:
  FLEET: https://github.com/acme/fleet.git
  API: https://api.github.com/repos/acme/fleet # Gitea: https://HOST/api/v1/repos/acme/fleet
  BRANCH: main
  REVIEWERS: alice bob # user names on the forge
jobs:
  approve:
    runs-on: ubuntu-latest
    container:
      image: ghcr.io/jaco-sh/jaco:vX.Y.Z
      credentials:
        username: ${{ github.actor }}
        password: ${{ github.token }}
    steps:
      - env:
          PR: ${{ inputs.pr }}
          REVIEW_KEY: ${{ secrets.REVIEW_KEY }}
          REVIEW_TOKEN: ${{ secrets.REVIEW_TOKEN }}
        run: |
          fail() { echo "pull request $PR $1" >&2; exit 1; }
          get() { curl -fsSL -H "Authorization: token $REVIEW_TOKEN" "$API/$1"; }
          list() { # prints the items of all pages
            local page=1 items
            while items=$(get "$1?per_page=50&limit=50&page=$page" | jq -c '.[]?') || return; [ -n "$items" ]; do
              printf '%s\n' "$items"
              page=$((page + 1))
            done
          }

          [[ $PR =~ ^[0-9]+$ ]] || fail "is not a number"
          pull=$(get "pulls/$PR")
          jq -e '.merged and .base.ref == env.BRANCH' <<< "$pull" > /dev/null || fail "was not merged into $BRANCH"

          helper='!f() { echo username=review-bot; echo "password=$REVIEW_TOKEN"; }; f'
          git clone -q -c credential.helper="$helper" -c user.name=review-bot -c user.email=review-bot@example.com "$FLEET" fleet
          cd fleet
          git fetch -q origin "refs/pull/$PR/head"
          head=$(git rev-parse FETCH_HEAD)
          # The forge records the commit from which it showed the diff. The merge's parent is not that commit after a fast-forward.
          base=$(jq -r '.merge_base // .base.sha' <<< "$pull")

          # A review from before a change of the target branch was given for another diff.
          retargeted=$(list "issues/$PR/timeline" | jq -rs '
            map(select((.event // .type) | IN("base_ref_changed", "automatic_base_change_succeeded", "change_target_branch")))
            | map(.created_at) | max // ""')
          reviewers=$(list "pulls/$PR/reviews" | jq -rs --arg head "$head" --arg since "$retargeted" '
            map(select(.user.login | IN(env.REVIEWERS | split(" ")[])))
            | map(select(.state | IN("APPROVED", "DISMISSED", "CHANGES_REQUESTED", "REQUEST_CHANGES")))
            | group_by(.user.login) | map(max_by([.submitted_at, .id]))
            | map(select(.state == "APPROVED" and (.dismissed | not) and .commit_id == $head and .submitted_at > $since))
            | map(.user.login) | join(" ")')
          [ -n "$reviewers" ] || fail "has no approving review of its last commit and diff from any of: $REVIEWERS"
          echo "Commit $head was reviewed by: $reviewers"

          eval "$(ssh-agent -s)" > /dev/null
          trap 'ssh-agent -k > /dev/null' EXIT
          printf '%s\n' "$REVIEW_KEY" | ssh-add -q -
          git config gpg.format ssh
          git config user.signingkey "key::$(ssh-add -L)"
          jaco audit review --head "$head" --base "$base" --sign --yes
