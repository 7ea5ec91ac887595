package server

import (
	"context"
	"time"

	"theseus/api"
	v2service "theseus/internal/serving/v2/service"
	"theseus/node"
	"theseus/replica"
	"theseus/tenure"
	"theseus/wal"
)

type (
	// V2 is the read-only part of the v2 API. Its method API returns the rest.
	V2 = v2service.V2
	// V2API is for httpapi.Options.V2. It checks no v2 permissions; httpapi does.
	V2API = v2service.API
	// V2Mode says whether the v2 API is served.
	V2Mode = v2service.Mode
)

const (
	// V2Default serves it if the cluster has v2 data from etcd 3.3 or older, which served it by default.
	V2Default = v2service.Default
	// V2On always serves it.
	V2On = v2service.On
	// V2Off never does.
	V2Off = v2service.Off
)

// maxV2EntryBytes leaves room for the framing of a WAL record. As in etcd, --max-request-bytes does not
// apply to v2 requests.
const maxV2EntryBytes = wal.MaxRecordBytes - 128

// V2 is for the listener that serves the v2 API.
func (s *Server) V2() V2 { return s.v2.V2() }

// proposeV2Request gives a client's v2 request an id, proposes it and waits until it is applied here.
func (s *proposer) proposeV2Request(ctx context.Context, r *api.LegacyRequest) Outcome {
	const fixedBytes = 96 // the tags and numbers of a request
	r.ID = s.ids.Next()
	data := r.Append(api.Buffer(len(r.Path) + len(r.Val) + len(r.PrevValue) + fixedBytes))
	if len(data) > maxV2EntryBytes {
		return Outcome{Err: api.ErrRequestTooLarge}
	}
	c := newCall()
	s.pending.Add(r.ID, replica.Waiting{W: c, Since: time.Now(), Field: api.FieldLegacy})
	if err := s.node.Propose(node.Proposal{Data: data, Term: tenure.TermOf(ctx)}); err != nil {
		s.fail(r.ID, err)
	}
	return s.await(ctx, r.ID, c)
}
