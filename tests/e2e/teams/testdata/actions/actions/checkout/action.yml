name: Stand-in for actions/checkout
description: Checks out a commit of the repository in SOURCE_URL. Like the real action, it does not set origin/HEAD.
inputs:
  ref: {description: The commit}
  fetch-depth: {description: "0 fetches all branches and tags", default: "1"}
  persist-credentials: {description: Whether later steps can fetch, default: "true"}
runs:
  using: composite
  steps:
    - name: Check out
      shell: bash
      env:
        REF: ${{ inputs.ref || github.sha }}
        DEPTH: ${{ inputs.fetch-depth }}
        PERSIST: ${{ inputs.persist-credentials }}
      run: |
        git init --quiet
        git remote add origin "$SOURCE_URL"
        if [ "$DEPTH" = 0 ]; then
          git fetch --quiet origin '+refs/heads/*:refs/remotes/origin/*' '+refs/tags/*:refs/tags/*'
        else
          git fetch --quiet --no-tags --depth "$DEPTH" origin "$REF"
        fi
        git checkout --quiet --detach "$REF"
        if [ "$PERSIST" != true ]; then
          git remote set-url origin "http://${SOURCE_URL#*@}"
        fi
