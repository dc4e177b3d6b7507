// Package observer watches the cluster of the chaos suite from the outside. It uses only HTTP
// requests to the ingress, the output of "jaco status -o json" and the Docker API. It imports no
// package of the product, so a bug in the product cannot also hide in a check.
//
// The observer checks five properties:
//
//   - Every acknowledged write survives: see Observer.VerifyWrites.
//   - The store has one writer. No two of its containers run at the same time, and no two writes are
//     acknowledged with the same position.
//   - Healthy means served: see UnservedPeriod.
//   - Every surface agrees with the clients, in both directions: see AgreementPeriod.
//   - The cluster recovers: see Observer.CheckRecovered.
package observer
