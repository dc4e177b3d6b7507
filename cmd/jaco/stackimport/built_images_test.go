package stackimport

import "testing"

func TestBuiltImageIsKept(t *testing.T) {
	files := map[string]string{"shop/compose.yaml": "services: {web: {build: .}}"}
	runningHost{files: files, want: []string{"image: web:1\n    pull_policy: never", "never builds it again"}, not: []string{"refused", "differs"}}.check(t)
	secretCase{files: files, want: []string{imported, "image: shop-web\n"}}.check(t)
}
