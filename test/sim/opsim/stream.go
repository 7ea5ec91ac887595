package opsim

import (
	"context"
	"path"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// stream is a Watch or LeaseKeepAlive stream. It does not break: any member that responds serves it.
type stream struct {
	*connection
	done     func() context.Context
	requests chan any
	watches  []*pb.WatchCreateRequest // by watch ID; StartRevision is that of the next event
}

// streamBacklog is more requests than a command sends without reading a response.
const streamBacklog = 64

func (c *connection) stream(
	ctx context.Context, _ *grpc.StreamDesc, _ *grpc.ClientConn, method string, _ grpc.Streamer, _ ...grpc.CallOption,
) (grpc.ClientStream, error) {
	name := path.Base(method)
	err := c.p.do(ctx, call{method: name}, func() error {
		if name != "Watch" && name != "LeaseKeepAlive" {
			return c.p.unmodelled(method)
		}
		return nil
	})
	if err != nil {
		return nil, grpcError(err)
	}
	s := &stream{connection: c, done: func() context.Context { return ctx }, requests: make(chan any, streamBacklog)}
	return s, nil
}

func (s *stream) Context() context.Context   { return s.done() }
func (*stream) Header() (metadata.MD, error) { return nil, nil }
func (*stream) Trailer() metadata.MD         { return nil }
func (*stream) CloseSend() error             { return nil }

func (s *stream) SendMsg(request any) error {
	select {
	case s.requests <- request:
		return nil
	case <-s.Context().Done():
		return grpcError(s.Context().Err())
	}
}

func (s *stream) RecvMsg(response any) error {
	for {
		var request any
		var written chan struct{}
		s.p.w.locked(func() { written = s.p.w.written })
		if answered, err := s.answer(nil, response); answered || err != nil {
			return err
		}
		select {
		case <-written:
			continue
		case request = <-s.requests:
		case <-s.Context().Done():
			return grpcError(s.Context().Err())
		}
		if answered, err := s.answer(request, response); answered || err != nil {
			return err
		}
	}
}

// answer fills in the response to a request, or with a nil request the next events.
func (s *stream) answer(request, response any) (answered bool, err error) {
	if request == nil && s.watches == nil {
		return false, nil
	}
	err = s.p.do(s.Context(), call{method: "stream"}, func() error {
		server := s.p.w.pickServer(s.endpoints)
		if server == nil || !server.follows(server.Leader) {
			return errWait
		}
		if q, ok := request.(*pb.LeaseKeepAliveRequest); ok {
			answered = true
			return server.keepAlive(q.ID, response.(*pb.LeaseKeepAliveResponse))
		}
		q, _ := request.(*pb.WatchRequest)
		answered = s.watch(server, q.GetCreateRequest(), response.(*pb.WatchResponse))
		return nil
	})
	return answered, grpcError(err)
}

func (s *Server) keepAlive(id int64, r *pb.LeaseKeepAliveResponse) error {
	r.Header, r.ID = s.header(), id
	i := s.State().lease(id)
	if i < 0 {
		return nil
	}
	r.TTL = s.State().Leases[i].TTL
	return s.setLease(id, r.TTL)
}

// watch creates a watch, or else finds the next events of one. It reports whether r has content.
func (s *stream) watch(server *Server, create *pb.WatchCreateRequest, r *pb.WatchResponse) bool {
	r.Header = server.header()
	if create != nil {
		if create.StartRevision == 0 {
			create.StartRevision = r.Header.Revision + 1
		}
		r.Created, r.WatchId = true, int64(len(s.watches))
		s.watches = append(s.watches, create)
		return true
	}
	for id, q := range s.watches {
		for e := server.Data.Last; e != nil && e.Revision >= q.StartRevision; e = e.Prev {
			if e.Key != "" && inRange(e.Key, q.Key, q.RangeEnd) {
				r.Events = append(r.Events, &mvccpb.Event{Kv: e.State.Keys[e.Key].keyValue(e.Key)})
			}
		}
		if q.StartRevision = max(q.StartRevision, r.Header.Revision+1); r.Events != nil {
			slices.Reverse(r.Events)
			r.WatchId = int64(id)
			return true
		}
	}
	return false
}
