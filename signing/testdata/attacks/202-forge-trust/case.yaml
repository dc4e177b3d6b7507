title: The forge proposes a trust policy
attack: The forge squashes a change of trust.yaml that lets it choose image tags.
why: Only the root signers' own signatures approve a trust change.
steps:
  - push: tip
    accepted: tip
    policy: base
    pending: {trust: tip}
    reasons: {trust: needs more root signatures}
    runs: {blog: first, shop: base}
    legacy:
      accepted: base
      refused: {commit: tip, reason: trust-change, says: hub is a forge}
      runs: {blog: first, shop: base}
