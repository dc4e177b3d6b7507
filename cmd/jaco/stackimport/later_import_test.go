package stackimport

import "testing"

func TestNetworkOfEarlierDeploymentsStaysOnTheNode(t *testing.T) {
	runningHost{
		files: map[string]string{"shop/compose.yaml": "services: {web: {image: 'web:1'}}\nnetworks: {default: {name: shop_default, external: true}}"},
		adjust: func(h *Host) {
			h.Networks = map[string]Network{"shop_default": {ID: "abc", Driver: "bridge", HasReplicas: true}}
		},
		want: []string{"network shop_default stays a Docker network of this node"}, not: []string{"cluster.yaml"},
	}.check(t)
}

func TestChosenContainerNameIsReported(t *testing.T) {
	runningHost{service: "container_name: shop-web-1", want: []string{"docker exec shop-web-1"}}.check(t)
	runningHost{not: []string{"docker exec"}}.check(t)
}
