title: An override by an approver
attack: Carol, whom a rule lets approve production, adds her override to Alice's.
why: Only root signers can override, and they must meet the root threshold.
steps:
  - push: change
    tags: {approve/app@prod/root: root, approve/app@prod/bad: bad}
    accepted: change
    pending: {app: change}
    reasons: {app: carol is not a root signer}
    runs: {blog: first, shop: base}
