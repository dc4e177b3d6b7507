package agent

import (
	"context"
	"fmt"
)

func (h *fakeHandle) Image(ctx context.Context, reference string) (Image, error) {
	return serve(ctx, h, "image", reference, fakeQuick, func() (Image, error) {
		img, ok := h.images[reference]
		for _, byID := range h.images {
			if byID.ID == reference {
				img, ok = byID, true
			}
		}
		img.PreStopLabel = h.imageLabels[LabelPreStop]
		if !ok {
			return Image{}, fmt.Errorf("no such image: %w", ErrNotFound)
		}
		return img, nil
	})
}
