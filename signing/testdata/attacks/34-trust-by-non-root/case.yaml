title: The policy changed by somebody who is not root
attack: Carol, who may deploy, makes herself root.
why: trust.yaml is changed by root.
steps:
  - push: tip
    accepted: tip
    policy: base
    pending: {trust: tip}
    reasons: {trust: needs more root signatures}
    runs: {blog: first, shop: base}
    legacy:
      accepted: base
      refused: {commit: tip, reason: trust-change}
      runs: {blog: first, shop: base}
