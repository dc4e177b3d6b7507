name: Stand-in for docker/build-push-action
description: Builds the run's commit from the repository in SOURCE_URL, and pushes the image.
inputs:
  file: {description: The Dockerfile, default: Dockerfile}
  push: {description: Whether to push the image, default: "false"}
  tags: {description: The image's only name}
outputs:
  digest:
    description: The digest in the registry
    value: ${{ steps.build.outputs.digest }}
runs:
  using: composite
  steps:
    - name: Build
      id: build
      shell: bash
      env:
        FILE: ${{ inputs.file }}
        PUSH: ${{ inputs.push }}
        NAME: ${{ inputs.tags }}
      run: |
        git -C "$SOURCE_URL" archive "$GITHUB_SHA" | docker build --quiet --no-cache --file "$FILE" --tag "$NAME" -
        if [ "$PUSH" = true ]; then
          digest=$(docker push "$NAME" | sed -n 's/.*digest: \(sha256:[0-9a-f]*\).*/\1/p')
          echo "digest=$digest" >> "$GITHUB_OUTPUT"
        fi
        # The builder is the node's engine, and the node must pull the image from the registry.
        docker image rm "$NAME"
