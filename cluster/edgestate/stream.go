package edgestate

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync/atomic"
)

// reportMessage is the wire form of a Report.
type reportMessage struct {
	Report
	// AcceptsPatches is set by every supported edge. After an upgrade that skips releases, jacod may connect
	// before the edge is replaced, and an edge without this field would read a patch as an empty state.
	AcceptsPatches bool `json:"accepts_patches,omitempty"`
	// SamePeers is set if Peers is omitted because it is the same as in the previous report. The edge
	// reports several times for each state, and Peers has an entry for every node.
	SamePeers bool `json:"same_peers,omitempty"`
	// SameNetworks is like SamePeers, for Networks.
	SameNetworks bool `json:"same_networks,omitempty"`
}

// FeedCodec converts the messages at jacod's end of one stream. One goroutine may encode while another
// decodes. The zero value starts a new stream.
type FeedCodec struct {
	encoder Encoder
	patches atomic.Bool // the edge accepts patches
	// The lists of the previous report.
	peers    []PeerStatus
	networks []SliceStatus
}

// EncodeState returns the message for a state. The caller must not modify the state afterwards.
func (c *FeedCodec) EncodeState(e *State) ([]byte, error) {
	if c.patches.Load() {
		return c.encoder.encodePatch(e)
	}
	return c.encoder.Encode(e)
}

// DecodeReport returns the report in a message. It must receive every message, in order.
func (c *FeedCodec) DecodeReport(data []byte) (*Report, error) {
	m := new(reportMessage)
	if err := json.Unmarshal(data, m); err != nil {
		return nil, fmt.Errorf("decode the edge's report: %w", err)
	}
	if m.SamePeers {
		m.Peers = c.peers
	}
	if m.SameNetworks {
		m.Networks = c.networks
	}
	c.peers, c.networks = m.Peers, m.Networks
	c.patches.Store(m.AcceptsPatches)
	return &m.Report, nil
}

// EdgeCodec converts the messages at the edge's end of one stream. One goroutine may encode while
// another decodes. The zero value starts a new stream.
type EdgeCodec struct {
	decoder Decoder
	// The lists of the previous report.
	peers    []PeerStatus
	networks []SliceStatus
}

// DecodeState returns the state in a message; see Decoder.Decode.
func (c *EdgeCodec) DecodeState(data []byte) (*State, error) { return c.decoder.Decode(data) }

// EncodeReport returns the message for a report. The caller must not modify the report's peers
// or networks afterwards.
func (c *EdgeCodec) EncodeReport(r *Report) ([]byte, error) {
	m := reportMessage{Report: *r, AcceptsPatches: true}
	if slices.Equal(r.Peers, c.peers) {
		m.Peers, m.SamePeers = nil, true
	}
	if slices.Equal(r.Networks, c.networks) {
		m.Networks, m.SameNetworks = nil, true
	}
	data, err := json.Marshal(&m)
	if err != nil {
		return nil, fmt.Errorf("encode the edge's report: %w", err)
	}
	c.peers, c.networks = r.Peers, r.Networks
	return data, nil
}
