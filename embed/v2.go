package embed

import (
	"theseus/httpapi"
	"theseus/server"
)

// withV2 adds the v2 API to the handlers.
func (m *Member) withV2(o *httpapi.Options, srv *server.Server) {
	mode := server.V2Default
	switch {
	case m.cfg.EnableV2:
		mode = server.V2On
	case m.cfg.DisablesV2():
		mode = server.V2Off
	}
	o.V2, o.Name, o.ClientCertAuth = srv.V2().API(mode), m.cfg.Name, m.cfg.ClientTLS.ClientCertAuth
}
