title: An old policy brought back
attack: Root's old trust.yaml, with a signer who has left, is committed again by the one root key that the attacker holds.
why: The version goes up by one with every change, so that an old policy cannot return unseen.
steps:
  - push: tip
    accepted: tip
    policy: second
    pending: {trust: tip}
    reasons: {trust: version}
    runs: {blog: first, shop: base}
    legacy:
      accepted: second
      refused: {commit: tip, reason: trust-change}
      runs: {blog: first, shop: base}
