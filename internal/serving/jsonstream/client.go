package jsonstream

import (
	"context"
	"errors"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"theseus/internal/serving/h2"
)

// DialOptions returns the options for the gateway's connection to a trusted port of package h2. They
// must come before other interceptors, which then see every call of the gateway as a stream.
func DialOptions() []grpc.DialOption {
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(invoke), grpc.WithChainStreamInterceptor(openStream)}
}

// invoke makes a unary call as a stream, because its response may come as many messages.
func invoke(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, next grpc.UnaryInvoker,
	opts ...grpc.CallOption,
) error {
	r := responseOf(ctx)
	if r == nil {
		return next(ctx, method, req, reply, cc, opts...)
	}
	r.unary = true
	// With opts, gRPC would store the header when the stream ends, which may be after this returns.
	s, err := cc.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, method)
	if err != nil {
		return err
	}
	if err := s.SendMsg(req); err != nil {
		return err
	}
	if err = s.RecvMsg(reply); err == nil && r.large == nil {
		err = awaitStatus(s)
	}
	for _, opt := range opts {
		switch opt := opt.(type) {
		case grpc.HeaderCallOption:
			*opt.HeaderAddr, _ = s.Header() // RecvMsg has returned its error
		case grpc.TrailerCallOption:
			if r.large == nil {
				*opt.TrailerAddr = s.Trailer()
			}
		}
	}
	return err
}

// awaitStatus returns the result of a unary call whose response has been read.
func awaitStatus(s grpc.ClientStream) error {
	if err := s.RecvMsg(new(encoded)); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

func openStream(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, next grpc.Streamer,
	opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	r := responseOf(ctx)
	if r == nil {
		return next(ctx, desc, cc, method, opts...)
	}
	ctx = metadata.AppendToOutgoingContext(ctx, h2.PiecesHeader, "true")
	s, err := next(ctx, desc, cc, method, append([]grpc.CallOption{grpc.ForceCodec(codec{})}, opts...)...)
	if err != nil {
		return nil, err
	}
	return stream{s, r}, nil
}

// stream is a call whose large messages are left for Rewrite.
type stream struct {
	grpc.ClientStream
	response *response
}

// RecvMsg decodes a small message into m. For a large one, it leaves m empty.
func (s stream) RecvMsg(m any) error {
	target, decodes := m.(proto.Message)
	if !decodes {
		return s.ClientStream.RecvMsg(m)
	}
	var msg encoded
	if err := s.ClientStream.RecvMsg(&msg); err != nil {
		return err
	}
	if size, ok := h2.Announced(msg); ok {
		s.response.large = &pieces{stream: s.ClientStream, size: size}
		return nil
	}
	if err := proto.Unmarshal(msg, target); err != nil {
		return status.Errorf(codes.Internal, "grpc: failed to unmarshal the received message: %v", err)
	}
	return nil
}

// pieces reads a large message. The caller must read no more than size bytes.
type pieces struct {
	stream grpc.ClientStream
	size   int
	rest   encoded // of the current piece
}

func (p *pieces) Read(b []byte) (int, error) {
	if len(p.rest) == 0 {
		if err := p.stream.RecvMsg(&p.rest); err != nil {
			return 0, err
		}
	}
	n := copy(b, p.rest)
	p.rest = p.rest[n:]
	return n, nil
}

// encoded is a message as it arrived.
type encoded []byte

// codec encodes requests, and receives responses into an *encoded.
type codec struct{}

func (codec) Name() string { return "proto" }

func (codec) Marshal(m any) ([]byte, error) { return proto.Marshal(m.(proto.Message)) }

func (codec) Unmarshal(data []byte, m any) error {
	*m.(*encoded) = data // gRPC gives this kind of codec a copy
	return nil
}
