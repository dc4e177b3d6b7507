title: A merge that changes the policy by itself
attack: A merge of two harmless branches holds another trust.yaml than both.
why: The signature of a merge does not approve a trust change.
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
