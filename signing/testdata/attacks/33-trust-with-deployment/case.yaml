title: The policy changed together with a deployment
attack: One commit by root widens the rules and uses them.
why: A commit's signature approves a trust change only if the commit changes no other file.
steps:
  - push: tip
    accepted: tip
    policy: base
    pending: {shop: tip, trust: tip}
    reasons: {trust: needs more root signatures}
    runs: {blog: first, shop: base}
    legacy:
      accepted: base
      refused: {commit: tip, reason: trust-change}
      runs: {blog: first, shop: base}
