package cluster

import (
	"io/fs"
	"strings"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// The events for changes under a verified_in rule.
const (
	// EventPromoted reports that a change was approved with a receipt from another environment.
	EventPromoted EventType = "promoted"
	// EventPromotionOverridden reports that the root signers let a change go without a receipt.
	EventPromotionOverridden EventType = "promotion-overridden"
)

// DeclaredImages is the signing.ImageReader of the rules before signing.RulesChanges.
func DeclaredImages(files fs.FS, deployment, folder, environment string) ([]signing.DeclaredImage, error) {
	return asDeclared(desired.ServiceImages(files, deployment, "deployments/"+folder, environment))
}

// budgetedImages is the signing.ImageReader of signing.RulesChanges.
func budgetedImages(files fs.FS, deployment, folder, environment string) ([]signing.DeclaredImage, error) {
	return asDeclared(desired.ServiceImagesBudgeted(files, deployment, "deployments/"+folder, environment))
}

func asDeclared(images []desired.ServiceImage, err error) ([]signing.DeclaredImage, error) {
	return each(images, func(i desired.ServiceImage) signing.DeclaredImage { return signing.DeclaredImage(i) }), err
}

// PromotionEvents returns an event for each promotion between two positions.
func PromotionEvents(before, after signing.Position) []Event {
	return each(after.PromotedSince(before), func(p signing.UnitPromotion) Event {
		event := Event{Type: EventPromoted, Deployment: p.Unit, Revision: p.Revision, Message: strings.Join(p.Describe(), "; ")}
		if len(p.Overrides) > 0 {
			event.Type = EventPromotionOverridden
		}
		return event
	})
}
