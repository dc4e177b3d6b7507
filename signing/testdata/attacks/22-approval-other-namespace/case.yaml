title: Approved by a key that is not for git
attack: A key that is listed for signing files alone approves a change.
why: The namespaces of an allowed_signers line bound what a key may sign; a signer left without a key for git is no policy at all.
steps:
  - push: tip
    accepted: tip
    policy: base
    pending: {trust: tip}
    reasons: {trust: carol}
    runs: {blog: first, shop: base}
    legacy:
      accepted: base
      refused: {commit: tip, reason: trust-change}
      runs: {blog: first, shop: base}
