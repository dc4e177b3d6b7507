# .github/workflows/plan.yaml in the fleet repository.
# Shows what a pull request would change and who must still approve it, and fails if the cluster would refuse it.
name: plan
on: [pull_request, merge_group] # a merge queue waits for this check too
permissions: {contents: read, packages: read}
jobs:
  plan:
    runs-on: ubuntu-latest
    container:
      image: ghcr.io/jaco-sh/jaco:vX.Y.Z
      credentials: {username: "${{ github.actor }}", password: "${{ github.token }}"}
    steps:
      - uses: actions/checkout@v7
        with:
          # GitHub's test merge is not one of the commits that will reach the branch.
          ref: ${{ github.event.pull_request.head.sha || github.event.merge_group.head_sha }}
          fetch-depth: 0 # also fetches the current branch and the approval tags
          persist-credentials: false
      - name: Plan
        env:
          JACO_SERVER: https://status.staging.example.com
          JACO_TOKEN: ${{ secrets.STAGING_READ_TOKEN }}
          BASE: ${{ github.event.merge_group.base_sha || format('refs/remotes/origin/{0}', github.base_ref) }}
        run: |
          git config --global --add safe.directory "$PWD"
          if [ -n "$JACO_TOKEN" ]; then
            jaco status plan
          else # forks and Dependabot get no secrets
            jaco status plan --offline --base "$BASE"
          fi
