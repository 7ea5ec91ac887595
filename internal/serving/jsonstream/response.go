// Package jsonstream lets the JSON gateway send a large response without holding it in memory.
//
// The gRPC server sends such a response in pieces (see h2.PiecesHeader), and each piece is converted
// and written as the HTTP client reads. The response therefore stays within the server's own bounds,
// as it does for a gRPC client. Small responses take the gateway's usual path.
//
// A gateway needs three parts: [DialOptions] on its connection, [Handler] around its mux, and [Rewrite]
// as the mux's response rewriter.
package jsonstream

import (
	"context"
	"io"
	"net/http"

	"google.golang.org/genproto/googleapis/api/httpbody"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

const contentType = "application/json"

// response is the state of one HTTP response. Only its handler's goroutine uses it.
type response struct {
	w      http.ResponseWriter
	chunks *chunkBudget // nil if the protocol has no chunks
	unary  bool
	large  *pieces // a message that has been announced and not yet written
}

type responseKey struct{}

func responseOf(ctx context.Context) *response {
	r, _ := ctx.Value(responseKey{}).(*response)
	return r
}

// Handler wraps the gateway's mux. All HTTP/1.1 streams together may use chunkBytes of memory to send
// each large message as a single chunk.
func Handler(mux http.Handler, chunkBytes int64) http.Handler {
	chunks := &chunkBudget{limit: chunkBytes}
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		r := &response{w: w}
		if req.ProtoMajor == 1 && req.Header.Get("Sec-WebSocket-Key") == "" {
			r.chunks = chunks
		}
		ctx, cancel := context.WithCancel(context.WithValue(req.Context(), responseKey{}, r))
		defer cancel()
		mux.ServeHTTP(w, req.WithContext(ctx))
	})
}

// Rewrite is a runtime.ForwardResponseRewriter. If m stands for a large message, it writes that message
// and returns an empty body in its place. If it fails halfway, it aborts the handler, so that the client
// cannot mistake the part for the whole.
func Rewrite(ctx context.Context, m proto.Message) (any, error) {
	r := responseOf(ctx)
	if r == nil || r.large == nil {
		return m, nil
	}
	if r.writeLarge(m.ProtoReflect().Descriptor()) != nil {
		panic(http.ErrAbortHandler)
	}
	return &httpbody.HttpBody{ContentType: contentType}, nil
}

func (r *response) writeLarge(d protoreflect.MessageDescriptor) error {
	p := r.large
	r.large = nil
	in := io.LimitReader(p, int64(p.size))
	r.w.Header().Set("Content-Type", contentType)
	if r.unary {
		if err := transcode(r.w, in, p.size, d, "", ""); err != nil {
			return err
		}
		return awaitStatus(p.stream)
	}
	chunk := chunkWriter{w: r.w, budget: r.chunks, expected: p.size * 3 / 2}
	defer chunk.release()
	if err := transcode(&chunk, in, p.size, d, `{"result":`, "}"); err != nil {
		return err
	}
	return chunk.flush()
}
