title: The branch is swapped for a descendant that is meant for another
attack: The git host shows a signed descendant that its signer meant for the branch staging.
why: With require_target, a commit's signature counts only if its Deploy-Target trailer names this branch.
steps:
  - push: tip
    accepted: tip
    pending: {blog: tip}
    reasons: {blog: Deploy-Target}
    runs: {blog: first, shop: base}
    legacy:
      accepted: base
      refused: {commit: tip, reason: no-target}
      runs: {blog: first, shop: base}
