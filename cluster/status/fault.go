package status

import "slices"

// Fault is one thing that is wrong with a deployment. Unlike Deployment.Reason, the list of faults is complete, so no
// fault hides another.
type Fault struct {
	FaultID
	Code   Code   `json:"code"`
	Reason string `json:"reason"`
	// Partial is set for an outage in which most requests have been served.
	Partial bool `json:"partial,omitempty"`
	// Release is the commit after which an outage began, if status names one.
	Release string `json:"release,omitempty"`
	// Step is what to do first.
	Step Step `json:"step,omitzero"`
}

// FaultID identifies a fault within its deployment, for as long as the fault lasts.
type FaultID struct {
	Kind FaultKind `json:"kind"`
	// Object names what has the fault; see FaultKind. It is "" for the deployment as a whole.
	Object string `json:"object,omitempty"`
}

// FaultKind says which part of a deployment has a fault.
type FaultKind string

// The values of FaultKind. The audit log stores them.
const (
	FaultOutage      FaultKind = "outage"      // the clients of the service Object are not served
	FaultReplicas    FaultKind = "replicas"    // the service Object lacks healthy replicas
	FaultRelease     FaultKind = "release"     // the newest revision has failed, or is paused or held
	FaultRoutes      FaultKind = "routes"      // requests do not reach the replicas, and Object is the code
	FaultCertificate FaultKind = "certificate" // the domain Object has no valid certificate
)

// Outage returns the first fault that leaves clients unserved, or nil. Any health other than Healthy can have one.
func (d *Deployment) Outage() *Fault {
	if i := slices.IndexFunc(d.Faults, func(f Fault) bool { return f.Kind == FaultOutage }); i >= 0 {
		return &d.Faults[i]
	}
	return nil
}

// MayHave reports whether the deployment has a fault, or cannot rule it out yet.
func (d *Deployment) MayHave(id FaultID) bool {
	return slices.Contains(d.Unsettled, id) || slices.ContainsFunc(d.Faults, func(f Fault) bool { return f.FaultID == id })
}
