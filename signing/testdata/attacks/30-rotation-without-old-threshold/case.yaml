title: Keys changed without the old threshold
attack: Root takes two signers; alice alone replaces bob by a key of her own, and approves her change of shop with that key.
why: A trust change needs the threshold of the version before it.
steps:
  - push: tip
    tags: {approve/shop/1: tag}
    accepted: tip
    policy: base
    pending: {shop: tip, trust: change}
    reasons: {trust: needs more root signatures}
    runs: {blog: first, shop: base}
    legacy:
      accepted: base
      pending: {trust: change}
      runs: {blog: first, shop: base}
