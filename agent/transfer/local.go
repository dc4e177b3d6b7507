package transfer

import (
	"bytes"
	"context"
	"io"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// Copy copies a directory that has no writers into another directory on this node, in one pass. After an
// error, the destination is incomplete.
func Copy(ctx context.Context, from, to string) error {
	_, err := Pull(ctx, to, Of{Last: true}, opened(from, true), &Memory{}, func(int64, int64) {})
	return err
}

// opened returns an open function for Pull that serves a local directory for one pass.
func opened(from string, final bool) func(context.Context) (Requests, error) {
	return func(ctx context.Context) (Requests, error) {
		p := &pipe{ctx: ctx, requests: make(chan *jacov1.CopyRequest), responses: make(chan *jacov1.CopyResponse, 4), ended: make(chan struct{})}
		go func() { // exits when the pass ends, because that cancels ctx
			defer close(p.ended)
			if _, p.err = (served{p}).Recv(); p.err == nil {
				p.err = Serve(context.WithoutCancel(ctx), from, final, served{p})
			}
		}()
		return p, nil
	}
}

// pipe connects both ends of a copy in memory. It implements Requests.
type pipe struct {
	ctx       context.Context //nolint:containedctx // the methods of a stream take no context
	requests  chan *jacov1.CopyRequest
	responses chan *jacov1.CopyResponse
	ended     chan struct{}
	err       error // the result of Serve, valid once ended is closed
}

func (p *pipe) Send(m *jacov1.CopyRequest) error {
	select {
	case p.requests <- m:
		return nil
	case <-p.ended:
		return io.EOF
	case <-p.ctx.Done():
		return p.ctx.Err()
	}
}

func (p *pipe) CloseSend() error { close(p.requests); return nil }

func (p *pipe) Recv() (*jacov1.CopyResponse, error) {
	select {
	case m := <-p.responses:
		return m, nil
	case <-p.ended:
	case <-p.ctx.Done():
		return nil, p.ctx.Err()
	}
	select {
	case m := <-p.responses:
		return m, nil
	default:
	}
	if p.err != nil {
		return nil, p.err
	}
	return nil, io.EOF
}

// served is the source's end of a pipe. It implements Answers.
type served struct{ *pipe }

func (s served) Send(m *jacov1.CopyResponse) error {
	if b := m.GetBlock(); b != nil { // the source reuses its buffer
		m = &jacov1.CopyResponse{Block: &jacov1.CopyBlock{Offset: b.GetOffset(), Data: bytes.Clone(b.GetData()), Zeros: b.GetZeros(), Hole: b.GetHole()}}
	}
	select {
	case s.responses <- m:
		return nil
	case <-s.ctx.Done():
		return s.ctx.Err()
	}
}

func (s served) Recv() (*jacov1.CopyRequest, error) {
	select {
	case m, open := <-s.requests:
		if !open {
			return nil, io.EOF
		}
		return m, nil
	case <-s.ctx.Done():
		return nil, s.ctx.Err()
	}
}
