title: A trust change approved by the key that it brings in
attack: Alice replaces bob's key and approves the change with the new key.
why: The threshold of the version before is counted with the keys of the version before.
steps:
  - push: tip
    tags: {approve/trust/1: tag}
    accepted: change
    policy: base
    refused: {commit: tip, reason: unknown-signer}
    pending: {trust: change}
    reasons: {trust: needs more root signatures}
    runs: {blog: first, shop: base}
    legacy:
      accepted: base
      pending: {trust: change}
      runs: {blog: first, shop: base}
