package edgestate

import (
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
)

// twoStates returns the states before and after a replica stops.
func twoStates(t *testing.T) [2]*State {
	t.Helper()
	r, v := manyRoutes(t, 2)
	before, _ := Build(r.State.Read(), v, "node-1", nil, nil)
	r.Must(&cluster.ApplyPlan{Stop: []string{r.State.Read().ReplicasOf("d1")[0].ID}})
	after, _ := Build(r.State.Read(), v, "node-1", nil, nil)
	return [2]*State{&before, &after}
}

func must[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

func isPatch(message []byte) bool { return strings.HasPrefix(string(message), `{"patch"`) }

func TestPatchesNeedAnAnnouncement(t *testing.T) {
	var feed FeedCodec
	for _, e := range twoStates(t) {
		if data := must(feed.EncodeState(e))(t); isPatch(data) {
			t.Errorf("sent a patch: %s", data)
		}
		must(feed.DecodeReport([]byte(`{"applied":1}`)))(t)
	}
}

func TestStreamOmitsUnchangedData(t *testing.T) {
	var feed FeedCodec
	var edge EdgeCodec
	report := func(wantOmitted bool, peers ...PeerStatus) {
		t.Helper()
		data := must(edge.EncodeReport(&Report{MeshStatus: MeshStatus{Peers: peers}}))(t)
		if got := must(feed.DecodeReport(data))(t); !slices.Equal(got.Peers, peers) || strings.Contains(string(data), "same_peers") != wantOmitted {
			t.Errorf("peers %v: decoded %v from %s", peers, got.Peers, data)
		}
	}
	for i, e := range twoStates(t) {
		report(i > 0, PeerStatus{Node: "node-2"})
		data := must(feed.EncodeState(e))(t)
		if got := must(edge.DecodeState(data))(t); !got.Same(e) || got.Index != e.Index || isPatch(data) != (i == 1) {
			t.Errorf("state %d is wrong after decoding, or has the wrong form: %.100s", i, data)
		}
	}
	report(true, PeerStatus{Node: "node-2"})
	report(true, PeerStatus{Node: "node-2"})
	report(false, PeerStatus{Node: "node-2", Reason: "no handshake"})
	report(false)
	report(true)
}

func TestDecodeRejectsInvalidPatches(t *testing.T) {
	if _, err := new(Decoder).Decode([]byte(`{"patch":{}}`)); err == nil {
		t.Error("accepted a patch before the first state")
	}
	whole := must(new(Encoder).Encode(twoStates(t)[0]))(t)
	for _, text := range []string{`"networks":{"2":{}}`, `"services":{"-1":{}}`, `"pools":[{"routes":[200]}]`, `"pools":[{"routes":[-1]}]`} {
		var decoder Decoder
		must(decoder.Decode(whole))(t)
		if _, err := decoder.Decode([]byte(`{"patch":{` + text + `}}`)); err == nil || !strings.Contains(err.Error(), "out of range") {
			t.Errorf("%s: error %v, want an index out of range", text, err)
		}
	}
}

// FuzzDecodeState checks that no message after a valid state makes the decoder panic.
func FuzzDecodeState(f *testing.F) {
	const whole = `{"networks":[{}],"services":[{}],"kept":true,"pooled_routes":[{"deployment":"d","route":{}}],"pool_of":[0],"pools":[[]]}`
	f.Add(whole)
	f.Add(`{"patch":{"index":2,"networks":{"0":{}},"services":{"0":{}},"pools":[{"routes":[0],"backends":[{}]}]}}`)
	f.Fuzz(func(t *testing.T, message string) {
		var decoder Decoder
		must(decoder.Decode([]byte(whole)))(t)
		if e, err := decoder.Decode([]byte(message)); (e == nil) == (err == nil) {
			t.Errorf("state %v, error %v", e, err)
		}
	})
}

func TestNetworksAreSentOnlyIfChanged(t *testing.T) {
	var feed FeedCodec
	var edge EdgeCodec
	for i, ready := range []bool{false, false, true} {
		networks := []SliceStatus{{Network: "front", Ready: ready}}
		data := must(edge.EncodeReport(&Report{Networks: networks}))(t)
		if got := must(feed.DecodeReport(data))(t); !slices.Equal(got.Networks, networks) {
			t.Errorf("report %d: decoded %v from %s", i, got.Networks, data)
		}
		if isOmitted := !strings.Contains(string(data), "front"); isOmitted != (i == 1) {
			t.Errorf("report %d is %s", i, data)
		}
	}
}
