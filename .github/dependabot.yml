version: 2
updates:
  - package-ecosystem: gomod
    directory: /
    schedule: {interval: weekly}
    groups:
      modules:
        update-types: [minor, patch]
        # The newest versions of these modules would block the whole group; see CONTRIBUTING.md.
        exclude-patterns:
          - "github.com/hashicorp/raft*"
          - "github.com/quic-go/*"
  - package-ecosystem: gomod
    directories: ["/build/tools/*"]
    schedule: {interval: monthly}
    allow: # Go marks a tool's module as indirect, and Dependabot skips those by default
      - dependency-type: all
    groups:
      tools: {patterns: ["*"]}
  - package-ecosystem: github-actions
    directory: /
    schedule: {interval: monthly}
    groups:
      actions: {patterns: ["*"]}
  - package-ecosystem: docker
    directory: /build/image
    schedule: {interval: monthly}
  - package-ecosystem: docker-compose
    directories: ["/examples/**"]
    schedule: {interval: monthly}
    groups:
      examples: {patterns: ["*"]}
