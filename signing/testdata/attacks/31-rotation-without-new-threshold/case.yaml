title: Keys changed without the new threshold
attack: Root was alice alone; the new version asks for two of alice and carol, and carol did not sign.
why: A trust change needs the threshold of its own version too, so that it names nobody who does not know.
steps:
  - push: tip
    accepted: tip
    policy: base
    pending: {trust: change}
    reasons: {trust: needs more root signatures}
    runs: {blog: first, shop: base}
    legacy:
      accepted: base
      pending: {trust: change}
      runs: {blog: first, shop: base}
