// Package notify writes commit statuses to the forge (the git hosting service) and sends
// notifications to webhooks and chat channels. The forge and each channel are called receivers.
//
// The notifier runs on the leader for one raft term. It computes facts from the current cluster
// state. A fact has a subject, such as "deployment/shop", and a value, such as "degraded 1f2e…".
// A fact is sent when its value differs from the last value sent for that subject. Each delivery is
// recorded as an event in the raft log, so that a later leader does not repeat it. If the leader
// fails between sending and recording, the next leader sends the message again with the same ID.
//
// Each fault of a deployment (see status.Fault) is a subject of its own, so that no fault hides another. One receiver
// always exists, and records those faults as events.
//
// After a change to some deployments, the notifier computes only their facts and a few facts about the
// cluster. It computes all facts after any other change, and within a minute of a partial evaluation.
//
// Notifications never block the cluster. Each receiver has its own goroutine and a bounded queue,
// in which a new value replaces an older one for the same subject. Failed deliveries are logged and
// retried, and are never returned to the caller. Error texts never contain a secret or a receiver's
// URL.
package notify
