package rpc

import (
	"context"
	"encoding/json"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"theseus/internal/serving/h2"
)

// spaceDesc describes space.Method, which etcd lacks. As a stream, it is not logged as a slow request, and does
// not delay a shutdown.
var spaceDesc = grpc.ServiceDesc{
	ServiceName: "theseus.Space", Streams: []grpc.StreamDesc{{StreamName: "Measure", ServerStreams: true}},
}

func (f *Front) measureSpace(ctx context.Context, s *h2.Stream) error {
	if err := s.RecvMsg(&emptypb.Empty{}); err != nil {
		return err
	}
	report, err := f.srv.MeasureSpace(ctx)
	if err != nil {
		return err
	}
	text, err := json.Marshal(report)
	if err != nil {
		return err
	}
	return s.SendMsg(wrapperspb.Bytes(text))
}
