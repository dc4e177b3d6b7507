# Fields that no other valid example in the repository uses; see TestSchemasAgreeWithParsers.
preview: {reach: [192.168.1.20, ingress]}
routes:
  - {domain: unifi.example.com, service: unifi, port: 8443, scheme: https}
