title: The forge proposes a trust policy
attack: The forge squashes a change of trust.yaml that lets it choose image tags.
why: Only a root signer's own commit changes the trust policy.
steps:
  - push: tip
    accepted: base
    refused: {commit: tip, reason: trust-change, says: hub is a forge}
    runs: {blog: first, shop: base}
