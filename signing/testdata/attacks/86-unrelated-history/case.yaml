title: A merge of an unrelated history
attack: A signed merge brings in a history of its own, whose root holds a deployment and a policy.
why: The merge keeps the branch's files, and the files of the other history never take effect.
steps:
  - push: tip
    accepted: tip
    runs: {blog: first, shop: base}
    legacy:
      accepted: base
      refused: {commit: alien, chain: tip, reason: trust-change}
      runs: {blog: first, shop: base}
