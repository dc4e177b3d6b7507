title: A trust change on a side branch
attack: Root changes the policy on a topic branch, which is merged later.
why: A trust change that arrives through a merge needs the root signers' tags.
steps:
  - push: tip
    accepted: tip
    policy: trunk
    pending: {trust: tip}
    reasons: {trust: needs more root signatures}
    runs: {blog: first, shop: base}
    legacy:
      accepted: trunk
      refused: {commit: change, chain: tip, reason: trust-change}
      runs: {blog: first, shop: base}
