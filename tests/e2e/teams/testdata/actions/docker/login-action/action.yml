name: Stand-in for docker/login-action
description: Logs in for the rest of the job. Like ghcr.io, it ignores the user name.
inputs:
  registry: {description: The registry's address}
  username: {description: Ignored}
  password: {description: The registry's password}
runs:
  using: composite
  steps:
    - name: Log in
      shell: bash
      env:
        REGISTRY: ${{ inputs.registry }}
        PASSWORD: ${{ inputs.password }}
      run: |
        # All jobs share this machine, but other jobs must not get the login.
        DOCKER_CONFIG=$(mktemp -d)
        export DOCKER_CONFIG
        echo "DOCKER_CONFIG=$DOCKER_CONFIG" >> "$GITHUB_ENV"
        printf '%s' "$PASSWORD" | docker login --username acme --password-stdin "$REGISTRY"
