// Package h2 is a gRPC server built on the HTTP/2 framer of golang.org/x/net. Each connection
// has one reader goroutine. Responses are batched and written when no more input is waiting,
// and response headers are encoded only once.
//
// A connection serves three kinds of methods, and passes requests that are not gRPC to
// Options.HTTP:
//
//   - Raw unary methods (HandleUnary) take and return bytes. The handler runs on the
//     connection's reader and must not block. It may keep the Call and complete it later, from
//     any goroutine, with Reply. A pending call uses memory but no goroutine.
//   - Unary methods of a grpc.ServiceDesc (RegisterService) get one goroutine per call.
//     Options.Unmarshal decodes the request.
//   - Streams of a grpc.ServiceDesc get one goroutine per call. The handler receives a *Stream,
//     which can also send messages that are already encoded.
//
// To batch responses, call Hold before sending them and Release afterwards. Each connection then
// sends its responses in one write. Method holds the counters of one method.
//
// The caller must register all methods before the first ServeConn, complete every Call exactly
// once, and not modify memory passed to Reply or SendRaw, which is referenced until it has been
// written. Shutdown sends GOAWAY and waits for open calls; Close cancels them. ServeConn returns
// after the connection's reader, writer and handlers have returned.
//
// A client that exceeds a limit loses its stream or connection, and the server keeps running.
// The limits cover message size, header list size, open streams, bytes buffered for incomplete
// requests, bytes queued for sending (per connection and in total), pings, stream resets by
// either side, useless frames, changes of the initial window, concurrent non-gRPC handlers, and
// how long a response waits for a client that does not read. limits.go gives each limit and its
// overflow rule. Before building a large response, reserve memory for it with Call.Room. An
// in-process client that multiplexes many clients (ServeTrusted) must enforce its own limits.
//
// Sources: RFC 9113 (HTTP/2), RFC 7541 (HPACK), the gRPC protocol over HTTP/2
// (doc/PROTOCOL-HTTP2.md of the gRPC project), and grpc-go for the error texts that clients see.
package h2
