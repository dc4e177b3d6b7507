title: The branch is swapped for a descendant that is meant for another
attack: The git host shows a signed descendant that its signer meant for the branch staging.
why: With require_target, a commit's signature counts only if its Deploy-Target trailer names this branch. The same holds for an Approves trailer.
steps:
  - push: tip
    accepted: tip
    pending: {blog: tip, shop: first}
    reasons: {blog: Deploy-Target}
    runs: {blog: first}
    legacy:
      accepted: base
      refused: {commit: tip, reason: no-target}
      runs: {blog: first, shop: base}
