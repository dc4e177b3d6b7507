# The trust policy that the pipelines and renovate.json expect.
version: 1
root: {signers: [alice]}
unsigned_commits: wait # the rebase button and Renovate can create unsigned commits
combine_approvals: true # a pull request keeps its approvals while others change other lines
environments: [staging, prod]
clusters: # `jaco status keys` on the staging cluster prints this entry
  test: {id: fedcba9876543210, environments: [staging], ca: ["sha256:0000000000000000000000000000000000000000000000000000000000000000"]}
signers:
  alice: {keys: [keys/alice.pub]}
  ci: {class: bot, keys: [keys/ci.pub], images: [shop@staging]}
  release: {class: bot, keys: [keys/release.pub], images: [shop@prod]}
  hub: {class: forge, keys: [keys/forge.asc], commits: propose}
rules:
  - {paths: ["deployments/**"], approvals: 1}
  - {paths: ["deployments/media-*/**"], approvals: 1, image_tags_by: [hub]}
  - {paths: ["deployments/shop/**"], environments: [prod], verified_in: {environment: staging, for: 30m}}
