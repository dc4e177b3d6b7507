name: Stand-in for docker/setup-buildx-action
description: Selects the engine's own builder.
runs:
  using: composite
  steps:
    - name: Select the builder
      shell: bash
      run: echo DOCKER_BUILDKIT=0 >> "$GITHUB_ENV"
