package signing

import (
	"fmt"
	"path"
	"strconv"
)

// Intervention is the content of a maintenance or scale tag. Unlike other requests, it stays in force until a later tag
// for the same subject replaces it. All of it is part of the tag's name, which the signature covers:
//
//	maintenance/DEPLOYMENT/on/NAME
//	maintenance/DEPLOYMENT/off/NAME
//	scale/DEPLOYMENT/SERVICE/COUNT/NAME
//	scale/DEPLOYMENT/SERVICE/off/NAME
type Intervention struct {
	Action   Action
	Service  string // only for ActionScale
	Replicas int    // only for ActionScale
	// Ends is set if the tag returns to what the files declare.
	Ends bool
}

const (
	interventionOn  = "on"
	interventionOff = "off"
)

// IsIntervention reports whether the action's tags describe an Intervention.
func (a Action) IsIntervention() bool { return a == ActionMaintenance || a == ActionScale }

// TagName returns the name of a tag that requests the intervention.
func (o Intervention) TagName(deployment, name string) string {
	return path.Join(string(o.Action), deployment, o.Service, o.value(), name)
}

func (o Intervention) value() string {
	switch {
	case o.Ends:
		return interventionOff
	case o.Action == ActionScale:
		return strconv.Itoa(o.Replicas)
	}
	return interventionOn
}

// End returns the intervention that ends o.
func (o Intervention) End() Intervention {
	return Intervention{Action: o.Action, Service: o.Service, Ends: true}
}

// HasSubjectOf reports whether two interventions of a deployment have the same action and service.
func (o Intervention) HasSubjectOf(other Intervention) bool { return o.End() == other.End() }

// InterventionOf returns the intervention in the name of a tag. It returns the zero value for any other name.
func InterventionOf(tag string) Intervention {
	var r RequestTag
	if r.parseName(tag) != nil {
		return Intervention{}
	}
	return r.Intervention
}

// parseIntervention takes the part of a tag's name that precedes NAME.
func parseIntervention(action Action, service, value string) (Intervention, error) {
	o := Intervention{Action: action, Service: service, Ends: value == interventionOff}
	want := interventionOn
	if action == ActionScale {
		want = "a number of replicas"
		count, _ := strconv.ParseUint(value, 10, 16) // the comparison below refuses an invalid number
		o.Replicas = int(count)
	}
	if o.value() != value {
		return Intervention{}, fmt.Errorf("expected %s or %s, not %q", want, interventionOff, clip([]byte(value)))
	}
	return o, nil
}
