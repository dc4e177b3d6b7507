package rpc

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"google.golang.org/grpc"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// maxStorageRequests limits the requests that jacod handles concurrently. Most of them wait for a
// lock.
const maxStorageRequests = 4096

// StorageKeeper handles the edge's storage requests. Answer is called concurrently, and must return
// when its context ends.
type StorageKeeper interface {
	Answer(ctx context.Context, question *StorageQuestion) (*StorageAnswer, error)
}

// ServeStorage connects to the edge at socket and serves its storage requests until the edge
// disconnects or ctx ends. It returns nil if ctx ends, and ErrUnreachable in the same cases as
// DialEdge. It waits for all running handlers before it returns.
func ServeStorage(ctx context.Context, socket string, keeper StorageKeeper) (err error) {
	connection, failure, err := edgeConnection(socket)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, connection.Close()) }()
	working, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := jacov1.NewEdgeClient(connection).Storage(working)
	if err != nil {
		err = explainEdge(socket, err)
		if cause := failure.Load(); cause != nil && errors.Is(err, ErrUnreachable) {
			err = unreachable("%v", *cause)
		}
		return err
	}
	s := &storageServer{stream: stream, keeper: keeper, cancels: map[uint64]context.CancelFunc{}}
	defer s.handlers.Wait()
	defer cancel()
	for {
		m, err := stream.Recv()
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return explainEdge(socket, err)
		}
		s.dispatch(working, m)
	}
}

// storageServer serves the requests of one stream.
type storageServer struct {
	stream   grpc.BidiStreamingClient[jacov1.StorageRequest, jacov1.StorageResponse]
	keeper   StorageKeeper
	handlers sync.WaitGroup

	sending sync.Mutex // serializes stream.Send

	mu      sync.Mutex // guards the field below
	cancels map[uint64]context.CancelFunc
}

// dispatch starts a handler for the request in m, or cancels a running handler.
func (s *storageServer) dispatch(ctx context.Context, m *jacov1.StorageResponse) {
	number := m.GetNumber()
	s.mu.Lock()
	defer s.mu.Unlock()
	if StorageOperation(m.GetOperation()) == storageCancel {
		if cancel := s.cancels[number]; cancel != nil {
			cancel()
		}
		return
	}
	question, err := storageQuestion(m)
	if err == nil && len(s.cancels) >= maxStorageRequests {
		err = unreachable("too many concurrent storage requests (%d)", maxStorageRequests)
	}
	if err != nil {
		s.handlers.Go(func() { s.send(storageMessage(number, nil, err)) })
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	s.cancels[number] = cancel
	s.handlers.Go(func() {
		defer s.done(number)
		answer, err := s.keeper.Answer(ctx, question)
		if err == nil && answer == nil {
			err = fmt.Errorf("no response to storage operation %s", question.Operation)
		}
		s.send(storageMessage(number, answer, err))
	})
}

func (s *storageServer) done(number uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cancels[number]()
	delete(s.cancels, number)
}

// send sends a response. It ignores errors, because Recv reports a broken stream.
func (s *storageServer) send(m *jacov1.StorageRequest) {
	s.sending.Lock()
	defer s.sending.Unlock()
	_ = s.stream.Send(m)
}
